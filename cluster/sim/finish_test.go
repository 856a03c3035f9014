package sim

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/testkit/oracle"
	"mars/symlinktree"
)

// timeout is the fake time that the cluster has to recover after all faults have ended. An administrator helps where
// that is necessary.
const timeout = 120 * time.Second

// seenAfter is the number of seconds after the end of all faults when every node must know a split brain.
const seenAfter = 8

// finish ends all faults and waits until the cluster has recovered: P9 and liveness.
func (w *world) finish() {
	if w.failed() {
		close(w.hurry)
		return
	}
	w.mu.Lock()
	for _, f := range w.faults {
		f.end(w.now())
	}
	w.mu.Unlock()
	w.applyFaults()
	for _, n := range w.nodes {
		n.files().SetCapacity(0)
	}
	close(w.hurry)
	w.note("all faults end")
	w.until(w.now() + 1500*time.Millisecond)
	w.setCalm()
	w.heal()
}

func (w *world) setCalm() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calm = true
}

// heal waits until the cluster has recovered, and acts as the administrator.
func (w *world) heal() {
	began := w.now()
	said := ""
	for step := 0; w.now()-began < timeout; step++ {
		w.until(w.now() + time.Second)
		w.check("during recovery")
		if w.failed() {
			return
		}
		if said = w.missing(); said == "" && w.s.rounds {
			said = w.unfinished()
		}
		if said == "" {
			w.until(w.now() + time.Second)
			w.check("at the end")
			w.checkOutcome()
			w.note("recovered after %v", w.now()-began)
			return
		}
		if step == 12 && w.spoil != nil {
			w.spoil(w)
		}
		if step >= seenAfter {
			w.checkSplit()
		}
		if step >= seenAfter && step%4 == 2 {
			for _, n := range w.nodes {
				w.checkAdvice(n)
			}
		}
		if step == 5*seenAfter {
			w.deleteUnproven()
		}
		if step%8 == 3 {
			w.operate(w.now() - began)
		}
	}
	w.violation("liveness", "not recovered %v after the end of all faults: %s%s", timeout, said, w.messages())
}

// messages returns the error messages of the nodes.
func (w *world) messages() string {
	var b strings.Builder
	for _, n := range w.nodes {
		s := n.snapshot()
		if s == nil {
			continue
		}
		for _, e := range s.List(schema.StatusDir.Of(res, n.name).Path) {
			if name := path.Base(e.Path); strings.HasPrefix(name, "msg-") && e.Value != symlinktree.MessageOK {
				fmt.Fprintf(&b, "\n  %s reports %s: %.300s", n.name, name, e.Value)
			}
		}
	}
	for _, n := range w.nodes {
		if s := n.snapshot(); s != nil && w.log != nil {
			for _, e := range s.List(res.Dir()) {
				if strings.Contains(e.Path, "/version-") && strings.HasSuffix(e.Path, "-"+n.name) {
					fmt.Fprintf(&b, "\n  %s -> %s", e.Path, e.Value)
				}
			}
		}
	}
	return b.String()
}

// missing returns what is still wrong; "" if the cluster has recovered.
func (w *world) missing() string {
	if w.anyTwin() {
		return "a clone runs"
	}
	var pri *session
	for _, x := range w.sessions {
		if x.serves() {
			if pri != nil {
				return fmt.Sprintf("devices on %s and %s", pri.n.name, x.n.name)
			}
			pri = x
		}
	}
	if pri == nil {
		return "no device"
	}
	img, err := pri.content()
	if err != nil {
		return fmt.Sprintf("the device on %s cannot be read: %v", pri.n.name, err)
	}
	if v := pri.hist.judge(w.padded(img), oracle.Always); !v.OK() {
		w.violation("P2", "the device on %s has lost writes: %v", pri.n.name, v.Err())
	}
	want := pri.n.get(schema.Replay.Of(res, pri.n.name).Path)
	for _, n := range w.nodes {
		if n.get(schema.UUID.Path) == "" {
			return n.name + " does not run"
		}
		if other := n.otherVolumes(pri); other != "" && n != w.links.rogue {
			return other
		}
		if n.get(schema.Disk.Of(res, n.name).Path) == "" {
			continue
		}
		rep, ok := position(n.snapshot(), n.name)
		if !ok || rep.Len != 0 || rep.String() != want {
			return fmt.Sprintf("%s is at %v (consistent: %v), %s at %s", n.name, rep, ok, pri.n.name, want)
		}
		disk, err := w.readDisks(n.files())
		if err != nil {
			return err.Error()
		}
		if k := differWherePresent(disk, img); k >= 0 {
			if n != pri.n || n.get(schema.StatusDir.Of(res, n.name).Path+"/is-attached") == "1" {
				return fmt.Sprintf("the disk of %s differs from the device at %d", n.name, k)
			}
		}
	}
	for _, n := range w.nodes {
		if s := status.DetectSplit(n.snapshot(), string(res)); s.Found || s.Unknown {
			return fmt.Sprintf("%s reports a split brain between %s and %s: %s", n.name, s.Host1, s.Host2, s.Reason)
		}
	}
	return w.links.difference()
}

// adviceTime is how long the administrator follows marsadm why. After that he does what has to help.
const adviceTime = 60 * time.Second

// operate acts as the administrator: it resumes everything, makes a member primary, and syncs replicas that cannot
// recover by themselves, but only after an event that justifies it.
func (w *world) operate(since time.Duration) {
	for _, n := range w.nodes {
		if n.get(schema.Disk.Of(res, n.name).Path) != "" && !allOn(n) {
			n.marsadm(2*time.Second, "up", string(res))
		}
		n.giveDisks()
		if v := n.get(schema.TodoDir.Of(res, n.name).Path + "/replay-delay"); v != "" && v != "0" {
			n.marsadm(2*time.Second, "set-replay-delay", string(res), "0")
		}
	}
	if since < 5*time.Second {
		return
	}
	var serving *session
	for _, x := range w.sessions {
		if x.serves() && (serving == nil || x.n.get(schema.Primary.Of(res).Path) == x.n.name) {
			serving = x
		}
	}
	if serving == nil {
		if since > adviceTime || !slices.ContainsFunc(w.nodes, (*node).obey) {
			w.appoint(since > 40*time.Second)
		}
		return
	}
	if v := serving.n.get(schema.SyncMode.Of(res).Path); v != "" && v != "async" {
		serving.n.marsadm(2*time.Second, "set-sync-mode", string(res), "async") // there may be too few members
	}
	if since < 20*time.Second && !(w.s.rounds && since > seenAfter*time.Second) { // with rounds the waits would add up
		return
	}
	for _, n := range w.nodes {
		if n != serving.n && status.Unconfirmed(n.snapshot(), string(res), n.name) {
			if since > adviceTime || !n.obey() {
				n.joinAgain(10 * time.Second)
			}
			continue
		}
		// Emergency mode leaves a gap even if no client wrote meanwhile, for example when a FLUSH waits for members.
		if n.isStale() == "" && status.BehindHole(n.snapshot(), string(res), n.name) == "" {
			continue
		}
		rep, ok := position(n.snapshot(), n.name)
		if n == serving.n || n.get(schema.Disk.Of(res, n.name).Path) == "" || isOn(n.get(schema.StatusDir.Of(res, n.name).Path+"/is-syncing")) {
			continue
		}
		if !ok || rep.String() != serving.n.get(schema.Replay.Of(res, serving.n.name).Path) {
			if since <= adviceTime && n.obey() {
				continue
			}
			n.giveUp()
			n.marsadm(10*time.Second, "invalidate", string(res))
		}
	}
}

func allOn(n *node) bool {
	for _, sw := range []string{"attach", "connect", "sync", "allow-replay"} {
		if !isOn(n.get(schema.TodoDir.Of(res, n.name).Path + "/" + sw)) {
			return false
		}
	}
	return true
}

// appoint makes a member primary: the designated one, else the last one, else any.
func (w *world) appoint(force bool) {
	var list []*node
	for _, s := range slices.Backward(w.sessions) {
		list = append(list, s.n)
	}
	list = append(list, w.nodes...)
	for _, n := range list {
		if s := n.snapshot(); s == nil || n.get(schema.Disk.Of(res, n.name).Path) == "" || status.Unconfirmed(s, string(res), n.name) || status.OtherDisk(s, string(res), n.name) {
			continue
		}
		if n.primary(8 * time.Second) {
			return
		}
		if force && w.anyStale() && n.failover(8*time.Second) {
			return
		}
	}
}
