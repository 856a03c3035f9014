package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/wording"
)

func historyVerbs() []verb {
	return []verb{{
		name: "history", args: "[RES]",
		help: "show the lag, write rate and events of a resource over the last days",
		about: "marsd records the history on each member. USUAL is the median over the time in which anything was " +
			"written or copied. The command lists the last 20 events, or all with --verbose.",
		example: "marsadm history r0",
		options: uses(optWatch, limitOptions),
		res:     optRes, readOnly: true, anyResource: true, json: true, run: historyVerb,
	}}
}

// Curves of `history` have a character for every 4 minutes of an hour, and one for every hour of a day.
const (
	hourTicks, hourStep = 15, 4 * time.Minute
	dayTicks, dayStep   = 24, time.Hour
	fewEvents           = 20
)

// historyDocument is `history --json`.
type historyDocument struct {
	jsonHead
	Node      string            `json:"node"`
	Resources []resourceHistory `json:"resources"`
}

type resourceHistory struct {
	Resource string          `json:"resource"`
	Begin    *time.Time      `json:"recorded_since"` // null: nothing is recorded here
	Members  []memberHistory `json:"members"`
	Events   []trend.Event   `json:"events"` // oldest first
}

type memberHistory struct {
	Host  string         `json:"host"`
	Usual trend.Usual    `json:"usual"`
	Hour  []trend.Sample `json:"last_hour"` // steps of a minute
	Day   []trend.Sample `json:"last_day"`  // steps of an hour
}

func historyVerb(ctx context.Context, s *session, args []string) error {
	list, err := s.resources(ctx, &verb{name: s.Command, anyResource: true}, cmp.Or(strings.Join(args, ""), "all"))
	if err != nil {
		return err
	}
	show := func(context.Context) error {
		t, err := trend.Read(s.env.FS, s.Tree.Root(), s.Node)
		if err != nil {
			return err
		}
		if s.opt.json {
			doc := historyDocument{s.jsonHead(), s.Node, []resourceHistory{}}
			for _, r := range list {
				doc.Resources = append(doc.Resources, historyOf(t, r, s.env.Now()))
			}
			return s.printJSON(s.out.write, doc)
		}
		p := s.newPage(s.opt.verbose > 0)
		for i, r := range list {
			if i > 0 {
				p.b.WriteString("\n")
			}
			sum := s.withLimits("").Summary([]string{r})
			t.Date(sum.Problems, s.env.Now())
			p.history(t, r, sum, s.env.Now())
		}
		s.out.writeColoured(p.b.String())
		return nil
	}
	if optWatch.of(s) > 0 {
		return s.watch(ctx, optWatch.of(s), show)
	}
	return show(ctx)
}

func historyOf(t *trend.Trend, res string, now time.Time) resourceHistory {
	h := resourceHistory{Resource: res, Members: []memberHistory{}, Events: eventsByHost(t.Events(res))}
	if at := t.Begin(res); !at.IsZero() {
		h.Begin = &at
	}
	for _, host := range t.Hosts(res) {
		s := trend.Series{Resource: res, Host: host}
		h.Members = append(h.Members, memberHistory{host, t.Usual(s, time.Time{}), t.Curve(s, now, time.Minute, 60),
			t.Curve(s, now, dayStep, dayTicks)})
	}
	return h
}

// eventsByHost returns events that name at most one host each. A recorded change of the primary role lists all
// primaries.
func eventsByHost(recorded []trend.Event) []trend.Event {
	list := []trend.Event{}
	for _, e := range recorded {
		for host := range strings.SplitSeq(e.Host, " ") {
			e.Host = host
			list = append(list, e)
		}
	}
	return list
}

// history shows one resource.
func (p *page) history(t *trend.Trend, res string, sum *status.Summary, now time.Time) {
	begin := t.Begin(res)
	if begin.IsZero() {
		var members []string
		for _, r := range sum.Resources {
			for _, m := range r.Members {
				members = append(members, m.Host)
			}
		}
		why := "marsd has not recorded anything yet"
		if !slices.Contains(members, p.node) {
			why = "marsd records on the members " + rules.Words(members)
		}
		fmt.Fprintf(&p.b, "%s: no history on %s: %s\n", res, p.node, why)
		return
	}
	fmt.Fprintf(&p.b, "%s, recorded on %s since %s\n\n", res, p.node, begin.In(now.Location()).Format(timeFormat))
	for _, x := range status.FoldProblems(sum.Problems) {
		p.problem(x, false)
	}
	if len(sum.Problems) > 0 {
		p.b.WriteString("\n")
	}
	tab := table{page: p, head: []string{"HOST", "", "LAST HOUR", "LAST DAY", ">USUAL", ">MOST"}}
	for _, host := range t.Hosts(res) {
		s := trend.Series{Resource: res, Host: host}
		hour := t.Curve(s, now, hourStep, hourTicks)
		day := t.Curve(s, now, dayStep, dayTicks)
		u := t.Usual(s, time.Time{})
		row := func(what, usual, most string, value func(trend.Sample) float64) {
			top := highest(value, hour, day)
			tab.add(cell{host, ""}, cell{what, ""}, cell{p.curve(hour, value, top), cyan},
				cell{p.curve(day, value, top), cyan}, cell{usual, ""}, cell{most, ""})
		}
		primary := slices.ContainsFunc(sum.Resources, func(r status.ResourceSummary) bool {
			return slices.ContainsFunc(r.Members, func(m status.MemberSummary) bool { return m.Host == host && m.Primary })
		})
		if u.MaxWrite > 0 || primary {
			row("writes", rate(u.Write), rate(u.MaxWrite), func(s trend.Sample) float64 { return float64(s.Write) })
		}
		if u.MaxLag > 0 || !primary {
			row("lag", span(u.Lag), span(u.MaxLag), func(s trend.Sample) float64 { return s.Lag })
		}
		if u.Sync > 0 {
			row("sync", rate(u.Sync), "", func(s trend.Sample) float64 { return float64(s.Sync) })
		}
	}
	tab.write()
	p.events(t.Events(res), now)
}

const timeFormat = "2006-01-02 15:04:05"

// events lists the events, the newest at the end.
func (p *page) events(list []trend.Event, now time.Time) {
	if len(list) == 0 {
		return
	}
	p.b.WriteString("\n" + p.paint(bold, "EVENTS") + "\n")
	if more := len(list) - fewEvents; more > 0 && !p.all {
		fmt.Fprintf(&p.b, "(%d older ones: --verbose)\n", more)
		list = list[more:]
	}
	for _, e := range list {
		text := strings.TrimSuffix(wording.Wrap("", e.Time.In(now.Location()).Format(timeFormat)+"  "+printable(e.Text),
			strings.Repeat(" ", len(timeFormat)+2), p.columns()), "\n")
		stamp := text[:len(timeFormat)]
		p.b.WriteString(stamp + " " + p.paint(eventColours[e.Kind], text[len(timeFormat):]) + "\n")
	}
}

var eventColours = map[trend.Kind]string{trend.FellBehind: yellow, trend.PeerLost: red, trend.EmergencyBegun: red,
	trend.ProblemFound: yellow, trend.ProblemUnknown: yellow, trend.FailedOver: red,
	trend.CaughtUp: green, trend.PeerReturned: green, trend.EmergencyEnded: green, trend.ProblemGone: green,
	trend.SyncEnded: green, trend.RoleChanged: cyan}

// highest returns the largest value of curves that have one scale.
func highest(value func(trend.Sample) float64, curves ...[]trend.Sample) (top float64) {
	for _, c := range curves {
		for _, s := range c {
			top = max(top, value(s))
		}
	}
	return top
}

// Characters of curves, from nothing to the highest value.
var (
	blockSymbols = []rune("▁▂▃▄▅▆▇█")
	asciiSymbols = []rune("_.-=+*#%")
)

// curve draws one character for each sample, and a blank where the value is unknown.
func (p *page) curve(list []trend.Sample, value func(trend.Sample) float64, top float64) string {
	marks := blockSymbols
	if p.ascii {
		marks = asciiSymbols
	}
	var b strings.Builder
	for _, s := range list {
		switch v := value(s); {
		case !s.Known:
			b.WriteByte(' ')
		case v <= 0 || top <= 0:
			b.WriteRune(marks[0])
		default:
			b.WriteRune(marks[min(len(marks)-1, 1+int(v/top*float64(len(marks)-1)))])
		}
	}
	return b.String()
}

// utf8Locale reports whether the terminal shows more than ASCII.
func utf8Locale(getenv func(string) string) bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} {
		if v := strings.ToLower(getenv(name)); v != "" {
			return strings.Contains(v, "utf-8") || strings.Contains(v, "utf8")
		}
	}
	return false
}
