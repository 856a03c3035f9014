package services

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// This file tells systemd of the changes that concern the units of a resource, so that marsadm can start or stop them
// on each node.

// TriggerConfig has the node whose trigger files are written.
type TriggerConfig struct {
	Node   string
	Root   string
	Tree   *symlinktree.Tree
	Log    *slog.Logger
	Repeat time.Duration // after so long a trigger is written a second time
}

// TriggerWriter writes the files that the path units of systemd watch. Only one goroutine may call its methods.
type TriggerWriter struct {
	cfg     TriggerConfig
	again   map[symlinktree.Resource]*time.Timer
	deposed map[symlinktree.Resource]bool // the last result of failover.Deposed
}

// NewTriggerWriter returns the TriggerWriter of a node.
func NewTriggerWriter(cfg TriggerConfig) *TriggerWriter {
	return &TriggerWriter{cfg: cfg, again: make(map[symlinktree.Resource]*time.Timer), deposed: make(map[symlinktree.Resource]bool)}
}

// NoteChange touches the trigger if a changed link concerns the services of a resource that is stored here and has
// systemd units.
func (t *TriggerWriter) NoteChange(at schema.Place, value string) {
	if !schema.StartUnit.Of(at.Res).Exists(t.cfg.Tree) || !schema.Disk.Of(at.Res, t.cfg.Node).Exists(t.cfg.Tree) {
		return
	}
	deposed := t.deposed[at.Res]
	switch at.Row {
	case schema.Opened.Row, schema.FailoverState.Row, schema.Role.Row, schema.DeviceOn.Row:
		t.deposed[at.Res] = failover.Deposed(t.cfg.Tree.Snapshot(), at.Res, t.cfg.Node)
	}
	if deposed != t.deposed[at.Res] || wakesServices(at, value, t.cfg.Node) {
		t.touch(at.Res)
	}
}

// touch rewrites the regular file resource-R/systemd-trigger. It is called when the designated primary or a
// systemd link has changed, when the device has appeared, and when this node is deposed. A systemd .path unit that
// watches the file then runs `marsadm systemd-trigger-extern R`, so that services move on every node, wherever the
// command was given.
//
// While the service of that unit runs, systemd does not watch, and would miss a change. So the file is written once
// more a little later.
func (t *TriggerWriter) touch(r symlinktree.Resource) {
	t.write(r)
	if timer := t.again[r]; timer != nil {
		timer.Reset(t.cfg.Repeat)
		return
	}
	t.again[r] = time.AfterFunc(t.cfg.Repeat, func() { t.write(r) })
}

// Stop cancels the pending repetitions.
func (t *TriggerWriter) Stop() {
	for _, timer := range t.again {
		timer.Stop()
	}
}

func (t *TriggerWriter) write(r symlinktree.Resource) {
	name := filepath.Join(t.cfg.Root, schema.SystemdTrigger.Of(r).Path)
	if st, err := os.Lstat(name); err == nil && !st.Mode().IsRegular() {
		return // a link or a directory of that name is not ours
	}
	text := t.cfg.Tree.Clock().Now().String() + "\n"
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.cfg.Log.Warn("cannot tell systemd of a change", logkey.Resource, r, logkey.Path, name, logkey.Err, err)
	}
}

// wakesServices reports whether a change of a link concerns the services of its resource on node.
func wakesServices(at schema.Place, value, node string) bool {
	switch at.Row {
	case schema.DeviceOn.Row: // also after a restart of the machine or of marsd
		return at.Host == node && schema.DeviceOn.Of(at.Res, node).Parse(value).V
	case schema.Primary.Row, schema.StartUnit.Row, schema.StopUnit.Row, schema.SystemdWant.Row:
		return true
	}
	return at.Row == schema.Disk.Row // a joining node may receive its own membership after the units
}

// AllowPresentUnits allows the units that an older release has started here, with or without a template. Only the first
// start of a release that checks units does so.
func (t *TriggerWriter) AllowPresentUnits() {
	s, node := t.cfg.Tree.Snapshot(), t.cfg.Node
	if schema.UnitsChecked.Of(node).Get(s) {
		return
	}
	for _, r := range symlinktree.Resources(s) {
		if start, ok := schema.StartUnit.Of(r).Lookup(s); ok && schema.Disk.Of(r, node).Exists(s) {
			units := slices.Compact([]string{start, cmp.Or(schema.StopUnit.Of(r).Get(s), start)})
			if err := t.cfg.Tree.SetDurable(schema.AllowedUnits.Of(r, node).To(units)); err != nil {
				t.cfg.Log.Error("cannot allow the units of a resource", logkey.Resource, string(r), logkey.Err, err)
				return
			}
		}
	}
	path, value := schema.UnitsChecked.Of(node).To(true)
	replica.Put(t.cfg.Tree, t.cfg.Log, path, value)
}
