package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/cluster/status/trend"
)

func statusVerbs() []verb {
	return []verb{{
		name: "status", args: "[RES]", suggestFor: "health info overview",
		help: "show the whole cluster on one page: problems, nodes and resources",
		about: "Problems come first, each with its effect and the next command to run. WOULD LOSE is the data at " +
			"risk, to compare with your RPO: what the best other copy lacks if the primary fails now. PAST is the " +
			"recovery window: the age of the oldest recovery point that an available member keeps or has archived. " +
			"Similar resources share a row if there are many. For a replica with a backlog, a note estimates when it " +
			"will have caught up, or when the space for logs will be full. RES or --verbose adds replicas, volumes, " +
			"scrub results, snapshots and archives. --watch[=SECONDS] refreshes the output, and --json is for " +
			"programs.",
		example: "marsadm status --watch",
		options: uses(optWatch, limitOptions),
		res:     optRes, readOnly: true, anyResource: true, json: true, run: statusVerb,
	}}
}

// statusDocument is `status --json`.
type statusDocument struct {
	jsonHead
	Node string `json:"node"`
	*status.Summary
}

func statusVerb(ctx context.Context, s *session, args []string) error {
	word := "all"
	if len(args) > 0 {
		word = args[0]
	}
	show := func(ctx context.Context) error {
		sum, err := s.summary(ctx, word)
		if err != nil {
			return err
		}
		if s.opt.json {
			return s.printJSON(s.out.write, statusDocument{s.jsonHead(), s.Node, sum})
		}
		s.out.writeColoured(s.newPage(s.opt.verbose > 0 || word != "all").render(sum))
		return nil
	}
	if optWatch.of(s) > 0 {
		return s.watch(ctx, optWatch.of(s), show)
	}
	return show(ctx)
}

// summaryResources returns the resources that word names for a summary. all means all resources of the cluster.
func (s *session) summaryResources(ctx context.Context, word string) ([]string, error) {
	if _, ok := s.Tree.Get("uuid"); !ok {
		return nil, refusal.New(rules.SetupHint+"; marsd demo shows a cluster on this machine",
			"%s belongs to no cluster", s.Node)
	}
	var list []string
	if word == "all" {
		list = rules.Known(s.Tree)
		slices.SortFunc(list, status.NaturalCompare)
	} else {
		var err error
		if list, err = s.resources(ctx, &verb{name: s.Command, anyResource: true}, word); err != nil {
			return nil, err
		}
	}
	for _, r := range list {
		s.recheckSplit(r)
	}
	return list, nil
}

// summary reports on the resources that word names.
func (s *session) summary(ctx context.Context, word string) (*status.Summary, error) {
	list, err := s.summaryResources(ctx, word)
	if err != nil {
		return nil, err
	}
	sum := s.withLimits("").Summary(list)
	t, err := trend.Read(s.env.FS, s.Tree.Root(), s.Node)
	if err != nil {
		s.Detail("history of the last days: %v", err)
	}
	t.Date(sum.Problems, s.env.Now())
	return sum, nil
}

// pageWidth is the line length of output that is not for a terminal.
const pageWidth = 80

// manyResources is the number of resources above which similar ones share a row.
const manyResources = 8

// maxNamedResources is the number of resources up to which a shared row names all of its resources.
const maxNamedResources = 50

// manyProblems is the number of problems that are shown with their effects. Each one has its action.
const manyProblems = 5

// page renders a summary as text.
type page struct {
	colour bool
	all    bool // list all resources and events
	ascii  bool // draw curves in ASCII
	node   string
	noNews bool // this node cannot store changes of the others
	width  int  // 0: pageWidth
	b      strings.Builder
}

// newPage returns a page for the standard output.
func (s *session) newPage(all bool) *page {
	p := &page{colour: s.colour(), all: all, node: s.Node, ascii: !utf8Locale(s.env.Getenv)}
	if s.env.OutTerminal {
		p.width = terminalWidth(s.out.w)
	}
	return p
}

func (p *page) columns() int { return cmp.Or(p.width, pageWidth) }

var levelColours = map[string]string{"CRITICAL": red, "WARNING": yellow, "UNKNOWN": red}

func (p *page) paint(colour, text string) string {
	if !p.colour || colour == "" || text == "" {
		return text
	}
	return colour + text + plain
}

func (p *page) render(sum *status.Summary) string {
	p.noNews = slices.ContainsFunc(sum.Problems, func(x status.Problem) bool {
		return x.Condition == status.CondTreeUnwritable.Name && x.Host == p.node
	})
	p.headline(sum)
	for i, x := range sum.Fold() {
		if i >= manyProblems && !p.all && x.Level != status.Critical.String() { // the action of a critical one can discard data
			x.Effect = ""
		}
		p.problem(x, true)
	}
	p.nodes(sum.Nodes)
	short := !p.all && len(sum.Resources) > manyResources
	incidentNeedsRoom := short && len(sum.Incidents) > 0 && len(sum.Problems) > 0
	if !incidentNeedsRoom {
		p.pools(sum.Pools)
	}
	for _, note := range sum.Notes {
		p.note(note)
	}
	p.policies(sum)
	allNames := !incidentNeedsRoom && len(sum.Resources) <= maxNamedResources
	p.resources(sum.Resources, short, allNames)
	p.forecasts(sum.Resources)
	p.services(sum.Resources)
	p.autoFailover(sum)
	p.attachments(sum.Resources)
	p.operations(sum.Resources)
	p.checksums(sum.Resources)
	p.protection(sum.Resources)
	if p.all {
		p.replicas(sum.Resources)
		p.volumes(sum.Resources)
		p.verified(sum.Resources)
		p.snapshotLines(sum.Resources)
		p.compression(sum.Nodes)
	}
	return p.b.String()
}

// headline writes the numbers of nodes, resources and problems.
func (p *page) headline(sum *status.Summary) {
	count := make(map[string]int)
	for _, x := range sum.Fold() {
		count[x.Level]++
	}
	verdict := p.paint(green, "no problems")
	if len(sum.Problems) > 0 {
		var parts []string
		for _, l := range []struct{ level, one, more string }{{"CRITICAL", "critical problem", "critical problems"},
			{"WARNING", "warning", "warnings"}} {
			if n := count[l.level]; n > 0 {
				parts = append(parts, p.paint(levelColours[l.level], countOf(n, l.one, l.more)))
			}
		}
		verdict = strings.Join(parts, ", ")
	}
	fmt.Fprintf(&p.b, "%s, %s: %s\n\n", countOf(len(sum.Nodes), "node", "nodes"),
		countOf(len(sum.Resources), "resource", "resources"), verdict)
}

func (p *page) nodes(list []status.NodeSummary) {
	t := table{page: p, head: []string{"NODE", "STATE", ">PRIMARY", ">DISKS", "SPACE FOR LOGS", "VERSION"}, optional: []int{3, 2, 5}}
	for _, n := range list {
		space, full := "-", ""
		switch {
		case n.RestSpace == nil || n.TotalSpace == nil:
		case n.SpaceBound() != "":
			space = n.SpaceBound() + " free"
		default:
			space = size(*n.RestSpace) + " of " + size(*n.TotalSpace) + " free"
		}
		if n.Emergency > 0 {
			space += fmt.Sprintf(", emergency level %d", n.Emergency)
			full = red
		}
		version := "-"
		if n.Version != nil {
			version = shortVersion(*n.Version)
		}
		t.add(cell{n.Host, ""}, nodeState(n), cell{fmt.Sprint(n.Primary), ""}, cell{fmt.Sprint(n.Resources), ""},
			cell{space, full}, cell{version, ""})
	}
	t.write()
	p.b.WriteString("\n")
}

// nodeState describes a node in a few words.
func nodeState(n status.NodeSummary) cell {
	c := cell{n.State, cmp.Or(map[string]string{"alive": green, "unknown": yellow}[n.State], red)}
	if n.State == "silent" { // list nodes and --json keep the released value
		c.text = "unreachable"
	}
	if n.State != "alive" && n.NewsAge != nil {
		c.text += " for " + ageText(*n.NewsAge)
	}
	if n.Drained {
		return cell{"drained, " + c.text, cyan}
	}
	return c
}

// shortVersion shortens a version for a table.
func shortVersion(version string) string {
	const most = 24
	r := []rune(version)
	if len(r) > most {
		return string(r[:most-3]) + "..."
	}
	return string(r)
}

// replicas writes the state of each replica.
func (p *page) replicas(list []status.ResourceSummary) {
	t := table{page: p, head: []string{"RESOURCE", ">SIZE", "PRIMARY", ">WRITES", "REPLICA", "STATE"}, optional: []int{1, 3}}
	for _, r := range list {
		p.resource(&t, r)
	}
	if len(list) > 0 {
		p.b.WriteString("\n")
		t.write()
	}
}

// normal reports whether a member replicates and has nothing else to do.
func normal(m status.MemberSummary) bool {
	disk, _, _ := strings.Cut(m.State.DiskState, "[")
	replays := m.State.ReplicationState == "Replaying" && (disk == "UpToDate" || disk == "OutDated")
	return !m.Silent && m.State.Sync.Rest == 0 && (m.Primary || replays)
}

// delayOf returns by how many seconds a member stays behind on purpose.
func delayOf(m status.MemberSummary) float64 {
	if m.Primary || m.State == nil {
		return 0
	}
	return m.State.ReplayDelay
}

// resource adds a line for each replica of a resource.
func (p *page) resource(t *table, r status.ResourceSummary) {
	var primaries []string
	var writes int64
	var replicas []status.MemberSummary
	for _, m := range r.Members {
		if !m.Primary {
			replicas = append(replicas, m)
			continue
		}
		primaries = append(primaries, m.Host)
		if m.State != nil {
			writes += m.State.WriteRate
		}
	}
	primary := cell{strings.Join(primaries, " "), ""}
	switch {
	case len(primaries) == 0:
		primary = cell{"none", yellow}
	case len(primaries) > 1:
		primary.colour = red
	}
	first := []cell{{r.Resource, levelColours[r.Level]}, {size(r.SizeBytes), ""}, primary, {rate(writes), ""}}
	if len(replicas) == 0 {
		t.add(append(first, cell{"none", yellow}, cell{})...)
	}
	for _, m := range replicas {
		t.add(append(first, cell{m.Host, ""}, p.replicaState(r, m))...)
		first = make([]cell, 4)
	}
}

// replicaState is memberState, unless a split brain or a loss of contact matters more.
func (p *page) replicaState(r status.ResourceSummary, m status.MemberSummary) cell {
	switch {
	case p.noNews:
		return cell{"unknown", yellow}
	case slices.Contains(r.Split, m.Host) && !m.Silent:
		return cell{"split brain", red}
	}
	text, colour := memberState(m, r.Severity())
	if text == upToDate && slices.ContainsFunc(r.Members, func(x status.MemberSummary) bool { return x.Primary && x.Silent }) {
		return cell{primaryUnreachable, yellow}
	}
	if m.Silent && r.Severity() == status.Info {
		colour = ""
	}
	return cell{text, colour}
}

const (
	upToDate           = "up to date"
	keepsUp            = "keeps up"
	primaryUnreachable = "PrimaryUnreachable"
)

// isBatched reports whether the disk of a member lacks only the present batch of a trickle of writes.
func isBatched(m status.MemberSummary) bool {
	lacksWrites := m.Rest != nil && *m.Rest > 0
	return lacksWrites && normal(m) && m.Lag != nil && *m.Lag < m.State.BatchDelay
}

// memberState describes the state of a replica in a few words.
func memberState(m status.MemberSummary, worst status.Severity) (text, colour string) {
	st := m.State
	switch {
	case m.Silent && m.NewsAge == nil && worst == status.Info:
		return "no contact yet", yellow
	case m.Silent && m.NewsAge == nil:
		return "never reached", red
	case m.Silent || st == nil:
		return "unreachable for " + ageText(*m.NewsAge), red
	case st.Syncs() && st.Lacks != "":
		return "copies " + st.Lacks + ", " + size(st.Sync.Rest) + " left", cyan
	case st.Syncs():
		text = fmt.Sprintf("sync %.0f %%", 100*st.Sync.Progress())
		if st.Sync.Remaining == nil {
			return text + ", no progress", yellow
		}
		return text + ", " + ageText(*st.Sync.Remaining) + " left", cyan
	}
	colour = green
	if worst > status.Info {
		colour = ""
	}
	if !normal(m) {
		text = st.ReplicationState
		if text == "Replaying" || text == "Replicating" {
			text, _, _ = strings.Cut(st.DiskState, "[")
		}
		colour = cmp.Or(stateColours[text], yellow)
	}
	var words []string
	if text != "" && text != "Partial" {
		words = append(words, text)
	}
	if st.Lacks != "" {
		words = append(words, "lacks "+st.Lacks)
	}
	if isBatched(m) {
		words = append(words, keepsUp)
	} else if m.Rest != nil && *m.Rest > 0 {
		if m.Lag != nil {
			words = append(words, ageText(*m.Lag))
		}
		words = append(words, size(*m.Rest)+" behind")
	} else if m.Lag != nil && *m.Lag > 0 { // it lacks writes that are in no log
		words = append(words, ageText(*m.Lag)+" behind")
	}
	text = cmp.Or(strings.Join(words, ", "), upToDate)
	if delay := delayOf(m); delay > 0 {
		text += " (delay " + ageText(delay) + ")"
	}
	return text, colour
}
