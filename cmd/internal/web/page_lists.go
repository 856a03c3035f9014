package web

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/wording"
)

// answers reports whether the links of a node are current.
func answers(sum *status.Summary, host string) bool {
	return slices.ContainsFunc(sum.Nodes, func(n status.NodeSummary) bool { return n.Host == host && n.State == "alive" })
}

// nodeCell names a node, and notes if it is unreachable, because its links can then be out of date.
func nodeCell(sum *status.Summary, host string) cell {
	if host == "" || answers(sum, host) {
		return plain(host)
	}
	return cell{Text: host, Note: "unreachable", Badge: unknown}
}

func operationTable(sum *status.Summary) *table {
	t := newTable("Running operations", "Resource", "Operation", "Node", "Progress")
	for _, r := range sum.Resources {
		for _, op := range r.Operations {
			node := nodeCell(sum, op.Host)
			t.add(rowOf(r.Resource, worst(busy, node.Badge)), cell{Text: op.Kind, Note: op.Volume, Hint: op.Text}, node,
				plain(cmp.Or(op.Progress, op.Text)))
		}
	}
	return t
}

func poolTable(sum *status.Summary) *table {
	t := newTable("Pools", "Pool", "Node", "Kind", "Disks", "Space for disks", "Labels")
	for _, p := range sum.Pools {
		space := plain(wording.SizeText(p.FreeBytes) + " of " + wording.SizeText(p.LimitBytes) + " free")
		switch {
		case !answers(sum, p.Host):
			space = cell{Text: "unknown", Badge: unknown}
		case p.Problem != "":
			space = cell{Text: "broken", Note: p.Problem, Badge: critical}
		case p.BackingBytes < p.FreeBytes:
			space.Note = "its storage has only " + wording.SizeText(p.BackingBytes)
		}
		t.add(row{Name: p.Name}, nodeCell(sum, p.Host), plain(p.Kind), plain(strconv.Itoa(p.Disks)), space, plain(conf.PoolLabelText(p.Labels)))
	}
	return t
}

// backupTable has a row for each resource that a backup node may store.
func backupTable(sum *status.Summary, m badges) *table {
	t := newTable("Backup nodes", "Resource", "Node", "Replica", "Retention")
	for _, host := range slices.Sorted(maps.Keys(sum.BackupNodes)) {
		listed := make(map[string]bool)
		for _, res := range sum.BackupNodes[host] {
			listed[res] = true
		}
		for _, res := range sum.LastCopies[host] {
			delete(listed, res)
		}
		for _, r := range sum.Resources {
			if !listed[r.Resource] {
				continue
			}
			rep, retention := replica{State: "not joined", Badge: absent}, cell{Text: "none", Badge: absent}
			if i := slices.IndexFunc(r.Members, func(x status.MemberSummary) bool { return x.Host == host }); i >= 0 {
				rep = newReplica(r, r.Members[i], m)
			}
			if i := slices.IndexFunc(r.Timelines, func(x status.TimelineReport) bool { return x.Host == host }); i >= 0 {
				retention = plain(r.Timelines[i].Wanted())
				if !r.Timelines[i].Protected {
					retention.Note = "not protected"
				}
			}
			t.add(rowOf(r.Resource, rep.Badge), plain(host), cell{Text: rep.State, Badge: rep.Badge}, retention)
		}
	}
	slices.SortStableFunc(t.Rows, func(a, b row) int { return slices.Index(ranks, b.Badge) - slices.Index(ranks, a.Badge) })
	return t
}

func deviceTable(sum *status.Summary) *table {
	t := newTable("Devices", "Resource", "State")
	for _, r := range sum.Resources {
		for _, o := range r.Openings {
			t.add(rowOf(r.Resource, ""), plain(o.String()))
		}
	}
	return t
}

// maxSnapshots limits the snapshots on a page of several resources.
const maxSnapshots = 100

var snapshotBadges = map[string]badge{"ended": warning, "unknown": unknown}

// snapshotTable lists the snapshots, the newest first.
func snapshotTable(sum *status.Summary) *table {
	t := newTable("Snapshots", "Resource", "Snapshot", "Node", "Taken", "Space", "State", "To use it on that node")
	var list []status.SnapshotReport
	for _, r := range sum.Resources {
		list = append(list, r.Snapshots...)
	}
	slices.SortStableFunc(list, func(a, b status.SnapshotReport) int { return b.Exact.Compare(a.Exact) })
	if len(list) > maxSnapshots && len(sum.Resources) > 1 {
		t.Note = fmt.Sprintf("The newest %d of %d. The page of a resource lists all its snapshots.", maxSnapshots, len(list))
		list = list[:maxSnapshots]
	}
	for _, s := range list {
		var kinds []string
		if s.Writable {
			kinds = append(kinds, "writable")
		}
		if s.Temporary {
			kinds = append(kinds, "temporary")
		}
		t.add(rowOf(s.Resource, ""), cell{Text: s.Name, Note: strings.Join(kinds, ", ")}, plain(s.Host),
			plain(s.Exact.Local().Format("2006-01-02 15:04")), plain(wording.SizeText(s.UsedBytes)),
			cell{Text: s.State, Note: s.Problem, Badge: snapshotBadges[s.State]}, snapshotAccess(s))
	}
	return t
}

// snapshotAccess tells how a snapshot is read, and how the resource is rolled back to it.
func snapshotAccess(s status.SnapshotReport) cell {
	if s.State == "ended" {
		return plain("marsadm snapshot-delete " + s.Resource + " " + input.ShellWord(s.Name))
	}
	return cell{Text: cmp.Or(s.Device, s.URI), Note: "to roll back, on the primary: marsadm rewind " + s.Resource + " --to " + input.ShellWord(s.Name)}
}

func drillTable(sum *status.Summary) *table {
	t := newTable("Failover tests", "Resource", "Last test")
	for _, r := range sum.Resources {
		if len(r.Rehearsals) > 0 {
			m := warning
			if r.Rehearsals[0].Passed {
				m = fine
			}
			t.add(rowOf(r.Resource, m), plain(r.Rehearsals[0].String()))
		}
	}
	return t
}

// keptTable lists the recovery window and the archives of each member of a resource.
func keptTable(sum *status.Summary, r status.ResourceSummary) *table {
	t := newTable("Recovery windows and archives", "Kind", "Node", "Content")
	for _, x := range r.Timelines {
		t.add(row{Name: "Recovery window"}, nodeCell(sum, x.Host), cell{Text: x.String(), Note: "retention: " + x.Wanted()})
	}
	for _, x := range r.Archives {
		t.add(row{Name: "Archive"}, nodeCell(sum, x.Host), cell{Text: x.String(), Note: x.Problem})
	}
	return t
}
