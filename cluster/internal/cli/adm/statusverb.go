package adm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/status"
	"mars/cluster/trend"
)

func statusVerbs() []verb {
	return []verb{{
		name: "status", args: "[RES]", suggestFor: "health info overview",
		help: "the whole cluster on one page: problems, nodes, resources with lag and syncs",
		about: "Problems come first, each with its effect and the command that ends it. " +
			"WOULD LOSE is what the best other copy lacks if the primary dies now. " +
			"PAST is the age of the oldest moment that can be restored. Lag is how old the oldest write is that is not on the disk " +
			"of a replica. Resources without problems are summed up if there are many; --verbose lists all. " +
			"--watch[=SECONDS] shows it again and again, --json is for programs.",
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

// summary reports on the resources that word names. all means all resources of the cluster.
func (s *session) summary(ctx context.Context, word string) (*status.Summary, error) {
	if _, ok := s.Tree.Get("uuid"); !ok {
		return nil, refusal.New(
			"marsadm create-cluster or marsadm join-cluster; marsadm demo shows a cluster on this machine",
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

// manyResources is the number of resources above which those without problems are summed up.
const manyResources = 20

// manyProblems is the number of problems up to which each is shown with its effect and action.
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
		return x.Condition == "tree-unwritable" && x.Host == p.node
	})
	problems := status.FoldProblems(sum.Problems)
	p.headline(sum)
	for _, x := range problems {
		p.problem(x, len(problems) <= manyProblems)
	}
	if len(problems) > manyProblems {
		p.b.WriteString("marsadm why RES tells effects and actions.\n\n")
	}
	p.nodes(sum.Nodes)
	p.pools(sum.Pools)
	for _, note := range sum.Notes {
		p.b.WriteString(wrapAt("", "Note: "+printable(note)+".", "  ", p.columns()) + "\n")
	}
	p.safety(sum.Resources)
	p.resources(sum.Resources)
	p.autoFailover(sum)
	p.openings(sum.Resources)
	p.operations(sum.Resources)
	p.protection(sum.Resources)
	p.volumes(sum.Resources)
	p.verified(sum.Resources)
	p.snapshotLines(sum.Resources)
	p.compression(sum.Nodes)
	return p.b.String()
}

// headline writes the numbers of nodes, resources and problems.
func (p *page) headline(sum *status.Summary) {
	count := make(map[string]int)
	for _, x := range status.FoldProblems(sum.Problems) {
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
		state, colour := n.State, green
		if n.State != "alive" {
			colour = red
			if n.State == "unknown" {
				colour = yellow
			}
			if n.NewsAge != nil {
				state += " for " + span(*n.NewsAge)
			}
		}
		space, full := "-", ""
		switch {
		case n.RestSpace == nil || n.TotalSpace == nil:
		case *n.TotalSpace == 0: // other nodes publish whole GiB
			space = "less than 1 GiB"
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
		t.add(cell{n.Host, ""}, cell{state, colour}, cell{fmt.Sprint(n.Primary), ""}, cell{fmt.Sprint(n.Resources), ""},
			cell{space, full}, cell{version, ""})
	}
	t.write()
	p.b.WriteString("\n")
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

// resources writes the table of resources, those with problems first.
func (p *page) resources(list []status.ResourceSummary) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b status.ResourceSummary) int { return cmp.Compare(b.Severity(), a.Severity()) })
	t := table{page: p, head: []string{"RESOURCE", ">SIZE", "PRIMARY", ">WRITES", "REPLICA", "STATE"}, optional: []int{1, 3}}
	if len(list) == 0 {
		p.b.WriteString("no resources: marsadm create-resource RES DISK\n")
		return
	}
	short := !p.all && len(list) > manyResources
	sums := make(map[string]*placement)
	var order []string
	for _, r := range list {
		key, common := placementOf(r)
		switch {
		case !short || !common:
			p.resource(&t, r, r.Resource)
		case sums[key] == nil:
			sums[key] = newPlacement(r)
			order = append(order, key)
		default:
			sums[key].add(r)
		}
	}
	for _, key := range order {
		sum := sums[key]
		name := sum.Resource
		if sum.count > 1 {
			name = fmt.Sprintf("%d others", sum.count)
		}
		p.resource(&t, sum.ResourceSummary, name)
	}
	t.write()
	if short && len(order) > 0 {
		p.b.WriteString("\nmarsadm status --verbose lists all resources.\n")
	}
}

// placement sums up resources that have the same primary and replicas.
type placement struct {
	status.ResourceSummary
	count int
}

// placementOf returns a key that is the same for resources with the same members in the same roles. common is set if the resource can be
// summed up with others: it has no problem, or only silent members.
func placementOf(r status.ResourceSummary) (key string, common bool) {
	key, silent := r.Level, false
	common = len(r.Members) > 0 && len(r.Split) == 0
	for _, m := range r.Members {
		silent = silent || m.Silent
		common = common && (m.Silent || m.State != nil && normal(m) && delayOf(m) == 0)
		key += fmt.Sprintln(m.Host, m.Primary, m.Silent)
	}
	return key, common && (r.Severity() == status.Info || silent)
}

func newPlacement(r status.ResourceSummary) *placement {
	sum := &placement{ResourceSummary: r, count: 1}
	sum.Members = slices.Clone(r.Members)
	for i := range sum.Members {
		if st := sum.Members[i].State; st != nil {
			state := *st
			sum.Members[i].State = &state
		}
	}
	return sum
}

// add adds the amounts and rates of a resource, and keeps the largest lag.
func (sum *placement) add(r status.ResourceSummary) {
	sum.count++
	sum.SizeBytes += r.SizeBytes
	for i, m := range r.Members {
		to := &sum.Members[i]
		if to.State != nil && m.State != nil {
			to.State.WriteRate += m.State.WriteRate
		}
		if m.Rest != nil && to.Rest != nil {
			rest := *to.Rest + *m.Rest
			to.Rest = &rest
		}
		if m.Lag != nil && (to.Lag == nil || *m.Lag > *to.Lag) {
			to.Lag = m.Lag
		}
	}
}

// normal reports whether a member replicates and has nothing else to do.
func normal(m status.MemberSummary) bool {
	disk, _, _ := strings.Cut(m.State.DiskState, "[")
	return !m.Silent && m.State.Sync.Rest == 0 &&
		(m.Primary || m.State.ReplicationState == "Replaying" && (disk == "UpToDate" || disk == "OutDated"))
}

// delayOf returns by how many seconds a member stays behind on purpose.
func delayOf(m status.MemberSummary) float64 {
	if m.Primary || m.State == nil {
		return 0
	}
	return m.State.ReplayDelay
}

// resource adds a line for each replica of a resource.
func (p *page) resource(t *table, r status.ResourceSummary, name string) {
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
	first := []cell{{name, levelColours[r.Level]}, {size(r.SizeBytes), ""}, primary, {rate(writes), ""}}
	if len(replicas) == 0 {
		t.add(append(first, cell{"none", yellow}, cell{})...)
	}
	for _, m := range replicas {
		text, colour := memberState(m, r.Severity())
		if slices.Contains(r.Split, m.Host) && !m.Silent {
			text, colour = "split brain", red
		}
		if p.noNews {
			text, colour = "unknown", yellow
		}
		t.add(append(first, cell{m.Host, ""}, cell{text, colour})...)
		first = make([]cell, 4)
	}
}

// memberState describes the state of a replica in a few words.
func memberState(m status.MemberSummary, worst status.Severity) (text, colour string) {
	st := m.State
	switch {
	case m.Silent && m.NewsAge == nil && worst == status.Info:
		return "not heard yet", yellow
	case m.Silent && m.NewsAge == nil:
		return "never heard", red
	case m.Silent || st == nil:
		return "silent for " + span(*m.NewsAge), red
	case st.Syncs() && st.Lacks != "":
		return "copies " + st.Lacks + ", " + size(st.Sync.Rest) + " left", cyan
	case st.Syncs():
		text = fmt.Sprintf("sync %.0f %%", 100*st.Sync.Progress())
		if st.Sync.Remaining == nil {
			return text + ", no progress", yellow
		}
		return text + ", " + span(*st.Sync.Remaining) + " left", cyan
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
	if m.Rest != nil && *m.Rest > 0 {
		if m.Lag != nil {
			words = append(words, span(*m.Lag))
		}
		words = append(words, size(*m.Rest)+" behind")
	}
	text = cmp.Or(strings.Join(words, ", "), "up to date")
	if delay := delayOf(m); delay > 0 {
		text += " (delay " + span(delay) + ")"
	}
	return text, colour
}
