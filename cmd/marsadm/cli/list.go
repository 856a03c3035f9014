package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// listKind is a word after list. fill sets the key of that name in the document, and makes the table.
type listKind struct {
	name string
	fill func(*lister) error // nil: snapshot-list does the work
	hint string              // for an empty list
}

var listKinds = []listKind{
	{"resources", (*lister).listResources, "marsadm apply cluster.yaml"},
	{"nodes", (*lister).listNodes, "marsadm setup"},
	{"pools", (*lister).listPools, "the setting pools of marsd offers one"},
	{"volumes", (*lister).listVolumes, "marsadm apply cluster.yaml"},
	{name: "snapshots"},
	{"marks", (*lister).listRestorePoints, "marsadm mark RES NAME"},
	{"settings", (*lister).listSettings, "the defaults apply"},
}

func listWords() []string { return lists.Map(listKinds, func(k listKind) string { return k.name }) }

func listVerbs() []verb {
	return []verb{{
		name: "list", args: "KIND [RES]",
		help: "print a table of one kind: " + strings.Join(listWords(), ", "),
		about: "Runs on any node, and covers the whole cluster. RES, which can be a comma list, limits the table to " +
			"those resources. marks are the named restore points. settings shows each value that a set-* command has " +
			"stored, including those that create-resource or marsd has chosen; a setting that is not listed has its " +
			"default. --json is for programs.",
		example: "marsadm list settings r0",
		forms: []form{
			{word: "resources", suggestFor: "ls lvs lvdisplay sh-resources"},
			{word: "nodes"},
			{word: "pools", suggestFor: "vgs pvs vgdisplay zpool df"},
			{word: "volumes"},
			{word: "snapshots"},
			{word: "marks"},
			{word: "settings", suggestFor: "get config get-retention get-protection get-admission get-key get-disk get-backup get-copies get-archive"},
		},
		options:  limitOptions,
		complete: byPlace(offer(listWords()...), resourceNames(&verb{anyResource: true})),
		max:      2, readOnly: true, json: true, run: listVerb,
	}}
}

// listDocument is `list --json`. It has the one key that the command names.
type listDocument struct {
	jsonHead
	Resources []listedResource     `json:"resources,omitzero"`
	Nodes     []status.NodeSummary `json:"nodes,omitzero"`
	Pools     []status.PoolReport  `json:"pools,omitzero"`
	Volumes   []listedVolume       `json:"volumes,omitzero"`
	Marks     []listedRestorePoint `json:"marks,omitzero"`
	Settings  []listedSetting      `json:"settings,omitzero"`
}

type listedResource struct {
	Resource   string   `json:"resource"`
	SizeBytes  int64    `json:"size_bytes"` // of all volumes
	Primary    *string  `json:"designated_primary"`
	Members    []string `json:"members"`
	Level      string   `json:"level"`
	Incomplete bool     `json:"incomplete"` // it is an unfinished clone or restore
}

type listedVolume struct {
	Resource  string `json:"resource"`
	Name      string `json:"name"` // empty for the first one
	Export    string `json:"export"`
	SizeBytes int64  `json:"size_bytes"`
}

type listedRestorePoint struct {
	Resource string `json:"resource"`
	restorePointReport
}

// lister is one run of list.
type lister struct {
	s         *session
	resources []string
	whole     bool // no resource was named
	doc       listDocument
	table     table
}

func listVerb(ctx context.Context, s *session, args []string) (err error) {
	i := slices.IndexFunc(listKinds, func(k listKind) bool {
		return len(args) > 0 && (strings.EqualFold(args[0], k.name) || strings.EqualFold(args[0]+"s", k.name))
	})
	switch {
	case i < 0:
		return refusal.Usage("list takes one of these words first: %s", strings.Join(listWords(), ", "))
	case len(args) > 1 && args[1] == "":
		return refusal.Usage("list: the resource name is empty")
	case listKinds[i].fill == nil:
		return snapshotList(ctx, s, args[1:])
	}
	p := s.newPage(true)
	l := lister{s: s, whole: listOf(args[1:]) == nil, doc: listDocument{jsonHead: s.jsonHead()}, table: table{page: p}}
	if l.resources, err = listedResources(ctx, s, args[1:]); err != nil {
		return err
	}
	switch err := listKinds[i].fill(&l); {
	case err != nil:
		return err
	case s.opt.json:
		return s.printJSON(s.out.write, l.doc)
	case len(l.table.rows) == 0 && !l.whole:
		fmt.Fprintf(&p.b, "no %s of %s\n", listKinds[i].name, rules.Words(l.resources))
	case len(l.table.rows) == 0:
		fmt.Fprintf(&p.b, "no %s: %s\n", listKinds[i].name, listKinds[i].hint)
	default:
		l.table.write()
	}
	s.out.writeColoured(p.b.String())
	return nil
}

// listedResources returns the resources of an optional RES word. Its default is all resources of the cluster.
func listedResources(ctx context.Context, s *session, args []string) ([]string, error) {
	if listOf(args) == nil {
		return slices.SortedFunc(slices.Values(rules.Known(s.Tree)), status.NaturalCompare), nil
	}
	return s.resources(ctx, &verb{name: s.Command, anyResource: true}, args[0])
}

// row adds a row to the table, with a dash for each empty text.
func (l *lister) row(texts ...string) {
	l.table.add(lists.Map(texts, func(text string) cell { return cell{cmp.Or(text, "-"), ""} })...)
}

// concerns reports whether the list is about the whole cluster, or about a resource that uses something.
func (l *lister) concerns(uses func(res string) bool) bool {
	return l.whole || slices.ContainsFunc(l.resources, uses)
}

func (l *lister) listResources() error {
	l.doc.Resources = []listedResource{}
	l.table.head = []string{"RESOURCE", ">SIZE", "PRIMARY", "MEMBERS", "STATE"}
	for _, sum := range l.s.withLimits("").Summary(l.resources).Resources {
		t := l.s.Tree
		res := symlinktree.Resource(sum.Resource)
		state := sum.Level
		r := listedResource{Resource: sum.Resource, Primary: sum.Primary, Members: append([]string{}, status.Members(t, sum.Resource)...), Level: sum.Level}
		for _, v := range schema.Layout.Of(res).Get(t).Volumes() {
			r.SizeBytes += v.Size
		}
		_, r.Incomplete = schema.CloneOf(t, res)
		if r.Incomplete {
			state = "incomplete"
		}
		l.doc.Resources = append(l.doc.Resources, r)
		l.row(r.Resource, size(r.SizeBytes), *cmp.Or(r.Primary, new("")), strings.Join(r.Members, ","), state)
	}
	return nil
}

func (l *lister) listNodes() error {
	l.doc.Nodes, l.table.head = []status.NodeSummary{}, []string{"NODE", "ADDRESS", "STATE", "VERSION", ">REPLICAS", ">PRIMARIES"}
	for _, n := range l.s.withLimits("").Summary(l.resources).Nodes {
		if l.concerns(func(res string) bool { return status.IsMember(l.s.Tree, res, n.Host) }) {
			l.doc.Nodes = append(l.doc.Nodes, n)
			l.row(n.Host, n.Address, n.State, *cmp.Or(n.Version, new("")), fmt.Sprint(n.Resources), fmt.Sprint(n.Primary))
		}
	}
	return nil
}

func (l *lister) listPools() error {
	l.doc.Pools, l.table.head = []status.PoolReport{}, []string{"POOL", "NODE", "KIND", ">DISKS", ">LIMIT", ">FREE", "LABELS", "PROBLEM"}
	for _, p := range l.s.withLimits("").Summary(nil).Pools {
		hasDisk := func(res string) bool {
			replica, _ := schema.Placed.Of(symlinktree.Resource(res)).Get(l.s.Tree).On(p.Host)
			return replica.Pool == p.Name
		}
		if l.concerns(hasDisk) {
			l.doc.Pools = append(l.doc.Pools, p)
			l.row(p.Name, p.Host, p.Kind, fmt.Sprint(p.Disks), size(p.LimitBytes), size(p.FreeBytes), conf.PoolLabelText(p.Labels), p.Problem)
		}
	}
	return nil
}

func (l *lister) listVolumes() error {
	l.doc.Volumes, l.table.head = []listedVolume{}, []string{"RESOURCE", "VOLUME", "DEVICE", ">SIZE"}
	for _, name := range l.resources {
		res := symlinktree.Resource(name)
		for _, v := range schema.Layout.Of(res).Get(l.s.Tree).Volumes() {
			l.doc.Volumes = append(l.doc.Volumes, listedVolume{name, v.Name, volume.DeviceName(res, v.Name), v.Size})
			l.row(name, v.Name, volume.DeviceName(res, v.Name), size(v.Size))
		}
	}
	return nil
}

func (l *lister) listRestorePoints() error {
	l.doc.Marks, l.table.head = []listedRestorePoint{}, []string{"RESOURCE", "MARK", "TIME", "POSITION", "HERE"}
	for _, res := range l.resources {
		j := l.s.job(res, nil)
		line, err := ops.ReadTimeline(j.Session)
		if err != nil {
			return err
		}
		for _, m := range status.RestorePoints(j.Tree, j.Res, line) {
			here := j.restorePointState(line, m)
			kept := here == restorePointKept
			l.doc.Marks = append(l.doc.Marks, listedRestorePoint{res, restorePointReport{m.Name, placeReport{m.At.String(), unixSeconds(m.Time)}, kept}})
			l.row(res, m.Name, timeline.TimeText(j.local(m.Time)), m.At.String(), here.text)
		}
	}
	return nil
}
