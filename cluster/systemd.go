package cluster

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"mars/symlinktree"
)

// triggers tell systemd of changes that concern the services of resources. Only dispatch calls its methods.
type triggers struct {
	cfg   *Config
	log   *slog.Logger
	tree  *symlinktree.Tree
	again map[symlinktree.Resource]*time.Timer
}

// touch rewrites the regular file resource-R/systemd-trigger. It is called when the designated primary or a
// systemd link has changed, and when the device has appeared, which the services need. A systemd .path unit that
// watches the file then runs `marsadm systemd-trigger-extern R`, so that services move on every node, wherever the
// command was given.
//
// While the service of that unit runs, systemd does not watch, and would miss a change. So the file is written once
// more a little later.
func (t *triggers) touch(r symlinktree.Resource) {
	t.write(r)
	if timer := t.again[r]; timer != nil {
		timer.Reset(t.cfg.RetryMax)
		return
	}
	t.again[r] = time.AfterFunc(t.cfg.RetryMax, func() { t.write(r) })
}

func (t *triggers) stop() {
	for _, timer := range t.again {
		timer.Stop()
	}
}

func (t *triggers) write(r symlinktree.Resource) {
	name := filepath.Join(t.cfg.Root, r.SystemdTriggerPath())
	if st, err := os.Lstat(name); err == nil && !st.Mode().IsRegular() {
		return // a link or a directory of that name is not ours
	}
	text := t.tree.Clock().Now().String() + "\n"
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.log.Warn("cannot tell systemd of a change", keyResource, r, keyPath, name, keyErr, err)
	}
}

// wakesServices reports whether a change of a link concerns the services of a
// resource on node.
func wakesServices(e symlinktree.Entry, node string) (symlinktree.Resource, bool) {
	dir, name, _ := strings.Cut(e.Path, "/")
	r, ok := strings.CutPrefix(dir, "resource-")
	switch {
	case !ok:
		return "", false
	case name == "actual-"+node+"/if-on":
		// also after a restart of the machine or of marsd
		return symlinktree.Resource(r), symlinktree.Switch(e.Value)
	}
	// data-H too: a joining node may receive its own membership after the units.
	return symlinktree.Resource(r), name == "primary" || strings.HasPrefix(name, "data-") || strings.HasPrefix(name, "systemd-") && name != "systemd-trigger"
}

// usesSystemd reports whether the resource is stored here and has systemd units. Other resources need no trigger.
func (t *triggers) usesSystemd(r symlinktree.Resource) bool {
	_, units := t.tree.Get(r.SystemdStartPath())
	_, here := t.tree.Get(r.DataPath(t.cfg.Node))
	return units && here
}
