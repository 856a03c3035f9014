package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/cluster/model/trust"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
	"mars/internal/testkit/testutil"
)

// happenings has what the event log has to show, by the model's own observation.
type happenings struct {
	mu         sync.Mutex
	commands   []*auditedCommand
	promotions []promotion
	// misread changes the log that a node shows, in a mutant.
	misread func(*node, []eventlog.Event) []eventlog.Event
}

// auditedCommand is one run of marsadm. Its times are those of its node.
type auditedCommand struct {
	on           *node
	name         string
	began, ended time.Time
	before       map[string]string // the former values of the links of intent that it has written
	changed      string            // one of them that has another value after its success; "": none
}

// promotion is a device that has appeared on another node than the last one.
type promotion struct {
	to   *node
	seen time.Time
}

// beginAudit returns nil outside of scenarios.
func (n *node) beginAudit(name string) *auditedCommand {
	if n.w.model == nil {
		return nil
	}
	c := &auditedCommand{on: n, name: name, began: n.clock.now(), before: map[string]string{}}
	h := &n.w.model.happened
	h.mu.Lock()
	defer h.mu.Unlock()
	h.commands = append(h.commands, c)
	return c
}

func (c *auditedCommand) noteWrite(link string) {
	if c == nil || !declaresIntent(link) {
		return
	}
	h := &c.on.w.model.happened
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := c.before[link]; !known {
		c.before[link], _ = c.on.storedLink(link)
	}
}

// isEventFile reports whether a path belongs to an event log, which is no part of the tree.
func isEventFile(path string) bool {
	parts := strings.SplitN(strings.TrimPrefix(path, root+"/"), "/", 3)
	return len(parts) > 1 && schema.EventsDir.Row.Matches(parts[0]+"/"+parts[1])
}

func declaresIntent(link string) bool {
	return strings.Contains(link, "todo-") || strings.Contains(link, "defaults/") || schema.Primary.Row.Matches(link)
}

func (c *auditedCommand) end(code int) {
	if c == nil {
		return
	}
	h := &c.on.w.model.happened
	h.mu.Lock()
	defer h.mu.Unlock()
	c.ended = c.on.clock.now()
	for link, before := range c.before {
		after, _ := c.on.storedLink(link)
		if code == cli.ExitDone && after != before && before != "" && after != "" {
			c.changed = max(c.changed, link)
		}
	}
}

func (c *auditedCommand) explains(e eventlog.Event) bool {
	return e.Kind == eventlog.Command && e.Node == c.on.name && e.Command == c.name &&
		!e.Time.Before(c.began) && (c.ended.IsZero() || !e.Time.After(c.ended))
}

// notePromotion is called before the model adopts a new device. A node that continues its own branch is not promoted.
func (m *model) notePromotion(old, now *node) {
	if old != now && m.heads[old] != nil && m.heads[now] == nil {
		m.happened.promotions = append(m.happened.promotions, promotion{now, now.clock.now()})
	}
}

// checkEvents: each command that has changed something and each change of the primary has exactly one event on each full
// node, or lies in a gap that its node has reported.
func (m *model) checkEvents() {
	var wrong string
	m.await(2*time.Minute, func() bool {
		wrong = m.wrongEvents()
		if wrong != "" {
			time.Sleep(time.Second) // reading the logs is expensive
		}
		return wrong == ""
	})
	if wrong != "" && !m.w.failed() {
		m.w.violation("events", "%s", wrong)
	}
}

func (m *model) wrongEvents() string {
	logs := map[*node][]eventlog.Event{}
	for _, n := range m.w.nodes {
		if t := n.snapshot(); t != nil && !m.machines[n].removed && trust.StandingOf(t, n.name) == trust.Member {
			events, err := eventlog.At(n.files(), root, n.name).Read(eventlog.Filter{})
			if err != nil {
				return fmt.Sprintf("%s cannot read its events: %v", n.name, err)
			}
			if m.happened.misread != nil {
				events = m.happened.misread(n, events)
			}
			logs[n] = events
		}
	}
	m.happened.mu.Lock()
	defer m.happened.mu.Unlock()
	for _, n := range m.w.nodes {
		if events, isChecked := logs[n]; isChecked {
			if wrong := cmp.Or(m.wrongCommands(events, logs), m.wrongPromotions(events, logs)); wrong != "" {
				return "the event log of " + n.name + " has " + wrong
			}
		}
	}
	return ""
}

func (m *model) wrongCommands(events []eventlog.Event, logs map[*node][]eventlog.Event) string {
	for _, c := range m.happened.commands {
		found := lists.Filter(events, c.explains)
		if len(found) == 0 && c.changed != "" && !isExcused(c.on, c.began, c.ended, events, logs[c.on]) {
			return fmt.Sprintf("no event for %s on %s at %v, which has changed %s", c.name, c.on.name, c.began.Sub(m.w.begin), c.changed)
		}
		alike := lists.Filter(m.happened.commands, func(other *auditedCommand) bool { return slices.ContainsFunc(found, other.explains) })
		if len(found) > len(alike) {
			return fmt.Sprintf("%d events for %s on %s at %v", len(found), c.name, c.on.name, c.began.Sub(m.w.begin))
		}
	}
	return ""
}

// promotionLead is how long before its device a new primary can begin its log, for example while it waits for a lease.
const promotionLead = 2 * time.Minute

func (m *model) wrongPromotions(events []eventlog.Event, logs map[*node][]eventlog.Event) string {
	changes := lists.Filter(events, func(e eventlog.Event) bool {
		return (e.Kind == eventlog.Handover || e.Kind == eventlog.Failover) && e.Concerns(string(res))
	})
	for i, e := range changes[:max(0, len(changes)-1)] {
		if next := changes[i+1]; next.Node == e.Node && next.Failover.From == e.Failover.From && next.Time.Sub(e.Time) < time.Second {
			return fmt.Sprintf("two events for the promotion of %s at %v", e.Node, e.Time.Sub(m.w.begin))
		}
	}
	for _, p := range m.happened.promotions {
		i := slices.IndexFunc(changes, func(e eventlog.Event) bool {
			return e.Failover.To == p.to.name && e.Time.After(p.seen.Add(-promotionLead)) && e.Time.Before(p.seen.Add(5*time.Second))
		})
		if i >= 0 {
			changes = slices.Delete(changes, i, i+1)
		} else if !isExcused(p.to, p.seen.Add(-observeEvery), p.seen, events, logs[p.to]) {
			return fmt.Sprintf("no event for the promotion of %s at %v", p.to.name, p.seen.Sub(m.w.begin))
		}
	}
	return ""
}

// isExcused reports whether the events of a node may lack an interval: it has reported a gap, has left the cluster, or
// was installed again since. own is the log of that node.
func isExcused(origin *node, from, to time.Time, events, own []eventlog.Event) bool {
	inGap := slices.ContainsFunc(events, func(e eventlog.Event) bool {
		return e.Gap != nil && e.Node == origin.name && !e.Gap.From.After(to) && !e.Gap.To.Before(from)
	})
	hadItsLog := slices.ContainsFunc(own, func(e eventlog.Event) bool { return e.Node == origin.name && !e.Time.After(from) })
	return inGap || !hadItsLog
}

// Negative control: the rule finds a lost and a repeated event of both kinds, and nothing without a mistake.
func TestEventMutants(t *testing.T) {
	testutil.Long(t)
	onLast := func(kind eventlog.Kind, copies int) func(*model) {
		return func(m *model) {
			m.happened.misread = func(n *node, events []eventlog.Event) (changed []eventlog.Event) {
				for _, e := range events {
					if n.name == "c" && e.Kind == kind {
						changed = append(changed, slices.Repeat([]eventlog.Event{e}, copies)...)
					} else {
						changed = append(changed, e)
					}
				}
				return changed
			}
		}
	}
	const steps = "must b: primary r;must a: pause-replay r;must a: resume-replay r"
	for name, mutate := range map[string]func(*model){
		"command is lost": onLast(eventlog.Command, 0), "command is repeated": onLast(eventlog.Command, 2),
		"handover is lost": onLast(eventlog.Handover, 0), "handover is repeated": onLast(eventlog.Handover, 2),
	} {
		t.Run(name, func(t *testing.T) {
			once(t)
			t.Parallel()
			s := &scenario{seed: clusterSeeds + 2, nodes: 3, members: 2, steps: strings.Split(steps, ";")}
			if r := s.play(t, options{}); len(r.found) > 0 {
				t.Fatalf("without the mistake: %.1200v", r.found[0])
			}
			m := newModel(s)
			mutate(m)
			if r := s.play(t, options{model: m}); !r.has("events") {
				t.Errorf("findings %.600v, want events", r.found)
			}
		})
	}
}
