package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/internal/format/schema"
)

// This file lets marsd miss the states between commands: it is stalled or stopped while its machine runs them.

// linkEvents is the inotify of a machine in a scenario. It reports the changes of commands to the watcher of marsd.
type linkEvents struct {
	mu      sync.Mutex
	watcher *func(name string)
	holding bool
	held    []string
}

// Notify makes modelFS a vfs.Notifier.
func (f modelFS) Notify(changed func(name string)) (stop func()) {
	e := &f.n.events
	e.mu.Lock()
	defer e.mu.Unlock()
	e.watcher = &changed
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.watcher == &changed { // a killed marsd can end after the start of the next one
			e.watcher = nil
		}
	}
}

// Rename reports the links of an invalidation that marsd runs itself, because it writes them as marsadm does.
func (f modelFS) Rename(from, to string) error {
	resyncing := root + "/" + schema.Resyncing.Of(res, f.n.name).Path
	text, _ := f.FS.Readlink(resyncing)
	mayInvalidate := text == "1" || f.n.w.model.scenario.drawsCrowd() // a crowd has further resources
	if to == resyncing || (mayInvalidate && strings.HasPrefix(to, root+"/")) {
		defer f.n.events.report(to)
	}
	if link := schema.Role.Of(res, f.n.name); to == root+"/"+link.Path {
		text, _ := f.FS.Readlink(from) // without it, the rename fails
		f.n.w.model.notePublished(f.n, link.Parse(text).V)
	}
	return f.of(from).Rename(from, to)
}

func (e *linkEvents) report(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.holding {
		e.held = append(e.held, name)
	} else if e.watcher != nil {
		(*e.watcher)(name)
	}
}

// hold sets whether events are held back, and returns those that were.
func (e *linkEvents) hold(on bool) (held []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	held, e.held, e.holding = e.held, nil, on
	return held
}

// deliver reports the held events in random order, evenly spread over a time.
func (e *linkEvents) deliver(spread time.Duration, rng *rand.Rand) {
	held := slices.Compact(slices.Sorted(slices.Values(e.hold(false))))
	for _, i := range rng.Perm(len(held)) {
		e.report(held[i])
		time.Sleep(spread / time.Duration(len(held)))
	}
}

// stall keeps the links of commands and of peers from marsd for a span. Its goroutines keep running, because one that
// waits below a mutex would stop the simulated clock.
func (m *model) stall(n *node, span, spread time.Duration) {
	if m.faulty(n) {
		return
	}
	m.disturb()
	m.faults++
	m.machines[n].stalledUntil = m.w.now() + span + spread + time.Second
	n.events.hold(true)
	reconnect, rng := m.w.beginFault(event{kind: isolate, node: n.i}), m.w.rng(uint64(m.faults))
	m.w.work.Go(func() {
		time.Sleep(span)
		m.w.note("the stall of %s ends", n.name)
		reconnect()
		n.events.deliver(spread, rng)
	})
}

func (m *model) stalled(n *node) bool { return m.w.now() < m.machines[n].stalledUntil }

// runWithoutDaemon lets a machine run commands until its next boot.
func (n *node) runWithoutDaemon() {
	n.idle.Store(&incarnation{n: n, fs: n.files(), dead: make(chan struct{})})
}

// absence draws a step after which marsd on a node does not see commands.
func (d drawer) absence(n string) string {
	if d.rng.IntN(3) == 0 {
		return d.pick("halt ", "kill ") + n
	}
	return fmt.Sprintf("stall %s %s %s", n, d.pick("1s", "4s", "15s"), d.pick("0s", "0s", "500ms"))
}

// unseenCommands runs commands while marsd is absent. Most of them undo each other.
func (d drawer) unseenCommands() string {
	n := d.member()
	on := func(lines ...string) string { return n + ": " + strings.Join(lines, "\n"+n+": ") }
	switch d.rng.IntN(4) {
	case 0:
		return joinSteps(d.absence(n), d.pick(on("down r", "up r"), on("detach r", "attach r"), on("secondary r", "primary r"),
			on("invalidate r", "up r"), on("log-rotate r", "log-rotate r", "cron")), "mend")
	case 1:
		return joinSteps(fmt.Sprintf("stall %s 4s %s", n, d.pick("0s", "500ms")), d.command(), d.command(), "mend")
	}
	if n = d.secondary(); n == d.primary().name || d.anyFault() {
		return ""
	}
	absence := d.pick("", d.absence(n), d.absence(d.primary().name))
	return joinSteps(d.pick(joinSteps(on("down r"), absence), joinSteps(absence, on("down r"))), on("leave-resource r"+d.pick("", " --force")),
		d.pick("", d.write()), d.join(n), "mend")
}

// joinSteps joins the texts that are not empty.
func joinSteps(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), "\n")
}
