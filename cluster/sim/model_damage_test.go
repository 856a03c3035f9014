package sim

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// This file damages targets, and checks that the command restore gives each moment that status offers after a check.

// drawSpoil takes no random number, so that a seed keeps its other steps.
func drawSpoil(d drawer, target string) string {
	return fmt.Sprintf("spoil %s %s %d", target, []string{"lose", "flip", "empty"}[d.counter%3], d.counter+len(d.versions))
}

// objectsBelow returns the objects below a directory of the file server, in the order of their names.
func (m *model) objectsBelow(dir string) (list []string) {
	entries, _ := m.server.ReadDir(dir) // a target need not exist
	for _, e := range entries {
		if name := filepath.Join(dir, e.Name()); e.IsDir() {
			list = append(list, m.objectsBelow(name)...)
		} else if e.Name()[0] == '0' {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// spoil is the step that damages one object of a target in a healthy cluster.
func (m *model) spoil(target, how string, number int64) {
	if m.anyFault() || m.mendServer != nil || m.running() > 0 || !m.await(5*time.Second, func() bool { return m.unhealthy() == "" }) {
		return
	}
	objects := m.objectsBelow(target)
	if len(objects) == 0 {
		return
	}
	name := objects[int(number)%len(objects)]
	m.w.note("the file server spoils %s", name)
	data, err := vfs.ReadFile(m.server, name, 1<<30)
	switch {
	case err != nil:
	case how == "lose" || len(data) == 0:
		err = m.server.Remove(name)
	case how == "flip":
		data[len(data)-1]++
		err = vfs.WriteFile(m.server, name, data, true)
	default:
		err = vfs.WriteFile(m.server, name, nil, true)
	}
	if err != nil {
		panic(err)
	}
	m.spoiled = append(m.spoiled, target)
	m.stored = slices.DeleteFunc(m.stored, func(s storedPointInTime) bool { return s.target == target })
	m.checkOffers(target)
}

// checkOffers runs archive check on each member that writes to a target, and restores what that member offers then.
func (m *model) checkOffers(target string) {
	for _, n := range m.members() {
		link := schema.Archived.Of(res, n.name)
		if target == backupTarget {
			link = schema.BackedUp.Of(res, n.name)
		}
		if link.Get(n.snapshot()).At == "" || m.w.failed() {
			continue
		}
		c := m.run(n, 0, "archive", "check", target, "--read")
		if c.code != cli.ExitDone && len(m.rotten) == 0 && !slices.Contains(m.spoiled, target) {
			m.w.violation("P24", "%q fails on a sound target: %s", c, c.text)
		}
		s := link.Get(n.snapshot())
		if s.At == "" {
			continue
		}
		m.restoreByCommand(n, target, cmp.Or(s.StoredAs, s.At), m.everyVersion())
		for _, stamp := range slices.Compact([]symlinktree.Stamp{s.Oldest, s.From}) {
			m.restoreByCommand(n, target, stamp.Time().Format(time.RFC3339Nano), m.everyVersion())
		}
		for _, name := range m.pointInTimeNames() {
			if at, isTime := m.times[name]; isTime && m.w.begin.Add(at).After(s.From.Time()) && m.w.begin.Add(at).Before(s.To.Time()) {
				m.restoreByCommand(n, target, m.w.begin.Add(at).Format(time.RFC3339Nano), m.onAnyBranch(name))
			}
		}
	}
}

// restoreByCommand lets marsadm restore a moment to files, and compares these with some versions.
func (m *model) restoreByCommand(n *node, target, pointInTime string, versions []*version) {
	dir, err := os.MkdirTemp("", fmt.Sprintf("mars-restore-%d-%p-", os.Getpid(), m)) // exact runs draw equal names
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	at, _ := timeline.ParsePointInTime(pointInTime, time.Now())
	p, err := m.locate(target, at, n.name)
	if err != nil {
		m.w.violation("P24", "%s offers %s in %s: %v", n.name, pointInTime, target, err)
		return
	}
	line, file := []string{"restore", target, "--at=" + pointInTime, "--branch=" + p.Chain.Name}, func(volume string) string {
		return filepath.Join(dir, cmp.Or(volume, "first"))
	}
	for _, v := range p.Layout.Volumes() {
		line = append(line, strings.TrimPrefix(v.Name+"="+file(v.Name), "="))
	}
	code, text := n.marsadm(scenarioTimeout, line...)
	inDoubt := code == cli.ExitSalvaged && len(m.rotten) > 0 // a scrub has found the source of the archive different
	if code != cli.ExitDone && !inDoubt {
		m.w.violation("P24", "%s offers %s in %s, and the restore fails: %s", n.name, pointInTime, target, text)
		return
	}
	have := state{p.Layout, make([]byte, p.Layout.Size())}
	for piece := range p.Layout.Pieces(0, p.Layout.Size()) {
		if data, _ := os.ReadFile(file(piece.Volume)); !piece.Hole {
			copy(have.data[piece.Addr:][:piece.Len], data[piece.Off:])
		}
	}
	if wrong := m.mismatch(have, versions); wrong != "" {
		m.w.violation("P24", "%s offers %s in %s, and after the restore %s", n.name, pointInTime, target, wrong)
	}
	m.demanded["offered moment"]++
}

// locate finds the layout and the branch of a moment. It can be in the chain that a member has continued after a move.
func (m *model) locate(target string, at timeline.PointInTime, member string) (p *archive.Place, err error) {
	a := m.openTarget(target)
	if a == nil {
		return nil, os.ErrNotExist
	}
	p, err = a.Find(context.Background(), at, member)
	for _, c := range a.Chains {
		if other, failed := a.Find(context.Background(), at, c.Name); err != nil && failed == nil {
			return other, nil
		}
	}
	return p, err
}
