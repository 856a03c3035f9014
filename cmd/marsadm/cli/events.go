package cli

import (
	"context"
	"slices"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/wait"
)

var optFollow = switchOption(option{name: "follow", help: "go on, and print each new event"})

// followInterval is how often --follow looks for new events.
const followInterval = 500 * time.Millisecond

func eventsVerbs() []verb {
	return []verb{{
		name: "events", args: "[RES]", suggestFor: "events2 audit journal",
		help: "show what has happened in the cluster: commands, failovers, actions of marsd and problems",
		about: "Each full node has the events of all nodes, also those of deleted resources, and marsd need not run. " +
			"The command names the nodes whose events may be missing. --verbose adds the commands that timers " +
			"repeat, such as cron, and shows a problem once for each node that has seen it. --json has all events.",
		example: "marsadm events db --since 24h",
		options: uses(optSince, periodEnds, optFollow),
		res:     optRes, readOnly: true, anyResource: true, unlimited: true, json: true, run: eventsVerb,
	}}
}

// watchInterval returns how often a command repeats its output; 0: it prints once.
func watchInterval(v optionValues) time.Duration {
	if optFollow.of(v) {
		return followInterval
	}
	return optWatch.of(v)
}

// eventsDocument is `events --json`. With --follow each further document has only the new events.
type eventsDocument struct {
	jsonHead
	Node    string           `json:"node"`
	Events  []eventlog.Event `json:"events"` // oldest first
	Missing []missingEvents  `json:"missing"`
}

func eventsVerb(ctx context.Context, s *session, args []string) error {
	asked, err := askedPeriod(s, s.env.Now())
	if err != nil {
		return err
	}
	if optFollow.of(s) && optTo.given(s) {
		return refusal.Usage("events: give either --follow or --to")
	}
	selection := eventSelection{Resources: listOf(args), Period: asked}
	follower := s.EventLog().Follow()
	read := follower.Next
	if !optFollow.of(s) {
		read = func() ([]eventlog.Event, error) { return s.EventLog().Read(eventlog.Filter{}) }
	}
	events, err := read()
	if err != nil {
		return err
	}
	if err := s.checkEventResources(ctx, selection.Resources, events); err != nil {
		return err
	}
	var told []missingEvents
	for first := true; ; first = false {
		missing, err := findMissingEvents(s.context("").Context, s.EventLog())
		if err != nil {
			return err
		}
		events = selection.Apply(events)
		if first || len(events) > 0 || !slices.Equal(missing, told) {
			if err := s.printEvents(ctx, events, missing, told); err != nil {
				return err
			}
		}
		if !optFollow.of(s) || wait.Sleep(ctx, followInterval) != nil {
			return nil
		}
		if _, err := s.Tree.Rescan(); err != nil {
			s.Detail("look at the tree: %v", err)
		}
		told = missing
		if events, err = read(); err != nil {
			return err
		}
	}
}

// checkEventResources refuses a name that neither the cluster nor the log knows.
func (s *session) checkEventResources(ctx context.Context, names []string, events []eventlog.Event) error {
	for _, name := range names {
		if slices.ContainsFunc(events, func(e eventlog.Event) bool { return e.Concerns(name) }) {
			continue
		}
		if _, err := s.resources(ctx, &verb{name: s.Command, anyResource: true}, name); err != nil {
			return err
		}
	}
	return nil
}

// printEvents prints events, and warns of the missing ones unless it has done so before.
func (s *session) printEvents(ctx context.Context, events []eventlog.Event, missing, told []missingEvents) error {
	if s.opt.json {
		doc := eventsDocument{s.jsonHead(), s.Node, append([]eventlog.Event{}, events...), append([]missingEvents{}, missing...)}
		return s.printJSON(s.out.write, doc)
	}
	p := s.newPage(s.opt.verbose > 0)
	if !p.all {
		events = eventlog.Fold(slices.DeleteFunc(events, func(e eventlog.Event) bool { return e.Routine && e.Result != eventlog.Failed }))
	}
	layout := eventLayout{Zone: s.env.Now().Location(), NodeWidth: nodeWidth(s.Tree, events), AllResources: p.all}
	for _, e := range events {
		p.b.WriteString(layout.Head(e) + p.paint(eventColour(e), printable(layout.Text(e))) + "\n")
	}
	if len(events) == 0 && !optFollow.of(s) {
		p.b.WriteString("No events.\n")
	}
	s.out.writeColoured(p.b.String())
	for _, m := range missing {
		if !slices.Contains(told, m) && ctx.Err() == nil { // a closed pipe cancels the command
			s.Warn("events of %s may be missing: %s", m.Node, m.Cause)
		}
	}
	return nil
}

func eventColour(e eventlog.Event) string {
	switch {
	case e.Kind == eventlog.Failover || e.Result == eventlog.Failed:
		return red
	case e.Kind == eventlog.Gap || e.Kind == eventlog.Unknown || e.Result == eventlog.Interrupted:
		return yellow
	}
	return levelColours[e.Severity]
}
