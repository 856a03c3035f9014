package sim

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
	"mars/symlinktree"
)

// changeDisk stops marsd on a node, replaces its disk by another one or by an older state, or overwrites most of it,
// and starts marsd again.
func (w *world) changeDisk(n *node, e event) {
	disk, err := w.readDisks(n.files())
	if err != nil {
		return
	}
	what := "another disk"
	switch {
	case e.kind == overwritten:
		what = "a disk that another program has written"
	case e.arg%3 == 0:
		what = "an empty disk"
		clear(disk)
	case e.arg%3 == 1:
		what = "an older state of its disk"
		if !w.later(e) {
			return
		}
	default:
		fill(disk, e.arg)
	}
	if p, _ := w.losable(); p != n && w.replaceable(n) == nil {
		w.note("%s is needed: its disk stays", n.name)
		return
	}
	w.restart(n, e.lasts, func() {
		now, err := w.readDisks(n.files())
		w.mu.Lock()
		forced := w.forced // a forced failover must go on with the disk as it is
		w.mu.Unlock()
		if err != nil || forced || w.diskFails(n) {
			return
		}
		if e.kind == overwritten {
			copy(disk, now)
			fill(disk[:len(disk)*3/4], e.arg)
		}
		if !noticeable(disk, now) {
			w.note("the disk of %s would have the same data: it stays", n.name)
			return
		}
		n.giveUp()
		n.halfDone(false)
		n.unseen.Store(true)
		n.foreign.Store(true)
		n.exchanged.Store(true)
		w.writeDisks(n.files(), disk)
		w.note("%s has %s", n.name, what)
	})
}

// noticeable reports whether other differs from now at the newest data of the disk: marsd compares only that part.
// Missing TRIMs and zeroes are not detected.
func noticeable(other, now []byte) bool {
	newest, at := uint64(0), 0
	for off := 0; off < len(now); off += oracle.SectorSize {
		if s, err := oracle.ParseStamp(now[off : off+oracle.SectorSize]); err == nil && s.Write > newest {
			newest, at = s.Write, off
		}
	}
	block := func(disk []byte) []byte { return disk[at-at%granule:][:granule] }
	for sector := range slices.Chunk(block(now), oracle.SectorSize) {
		if bytes.Equal(sector, make([]byte, oracle.SectorSize)) {
			return false
		}
	}
	return newest > 0 && !bytes.Equal(block(other), block(now))
}

// diskFails reports whether the schedule makes writes to the disk of n fail now.
func (w *world) diskFails(n *node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now() - w.began
	return slices.ContainsFunc(w.events, func(e event) bool {
		return e.kind == diskError && e.node == n.i && e.at <= now && now <= e.at+e.lasts
	})
}

func (w *world) writeDisks(fs *crashfs.FS, img []byte) {
	if err := w.writeDisksAt(fs, img, 0, false); err != nil {
		panic(err)
	}
	fs.SyncAll()
}

// returnOldTree: away is down while n leaves the resource and uses its disk for something else, and until the
// tombstones are purged. Then away returns with links by which n is still a member.
func (w *world) returnOldTree(n, away *node, e event) {
	inc := w.replaceable(away)
	if w.primary() == nil || w.replaceable(n) == nil || inc == nil {
		w.note("%s and %s are needed: no old tree", n.name, away.name)
		return
	}
	if !inc.claim() {
		return
	}
	img := inc.fs.KillState()
	inc.fs.PowerCut()
	inc.die(false)
	inc.node.Abandon()
	inc.cancel()
	away.live(nil, img)
	defer w.start(away)
	w.note("%s is away", away.name)

	n.giveUp()
	cmd := func(x *node, args ...string) bool {
		code, _ := x.marsadm(commandTime, append(args, string(res))...)
		return code == 0
	}
	if !cmd(n, "down") || !cmd(n, "leave-resource") {
		n.halfDone(cmd(n, "up"))
		return
	}
	n.giveUp()
	n.halfDone(false)
	if v := n.get(schema.Disk.Of(res, n.name).Path); v != "" {
		return
	}
	disk := make([]byte, w.s.disk)
	fill(disk, e.arg)
	time.Sleep(500 * time.Millisecond) // marsd has closed the disk
	if n.life() == nil || n.life().isDead() || w.diskFails(n) {
		return
	}
	if n.joining.Load() > 0 || n.get(schema.Disk.Of(res, n.name).Path) != "" {
		w.note("%s joins again: its disk gets no other use", n.name)
		return
	}
	n.touched.Store(true)
	w.writeDisks(n.files(), disk)
	w.mu.Lock()
	n.otherUse = disk
	w.mu.Unlock()
	time.Sleep(1200 * time.Millisecond) // link-purge-all keeps younger tombstones
	w.links.forget()
	for _, x := range w.nodes {
		if x != away {
			x.marsadm(commandTime, "--force", "--window=1", "link-purge-all", string(res))
		}
	}
	for _, x := range w.nodes { // marsd remembers purged links for some time
		if x != away {
			w.restart(x, 0, func() {})
		}
	}
	w.note("the disk of %s is in other use, and only %s still has its membership", n.name, away.name)
}

// checkFalseClosing: no crash, power cut, restart or command closes a disk that only marsd has written.
func (w *world) checkFalseClosing(n *node, s *symlinktree.Snapshot, when string) {
	if d := schema.DiskDiffers.Of(res, n.name).Get(s); d.Differ > 0 && !n.touched.Load() && !n.exchanged.Load() {
		w.violation("P15-closed", "%s, %s: its disk stays closed, although no other program has written it: %v", n.name, when, d)
	}
}

// TestFalseClosingIsNoticed is the negative control of checkFalseClosing: a disk changes without the knowledge of the
// checks.
func TestFalseClosingIsNoticed(t *testing.T) {
	once(t)
	r := run(t, newSchedule(1), options{script: func(w *world) {
		w.until(5 * time.Second)
		n := w.nodes[1]
		other := make([]byte, w.s.disk)
		fill(other, 1)
		w.restart(n, 0, func() { w.writeDisks(n.files(), other) })
		w.until(10 * time.Second)
		w.checkFalseClosing(n, n.snapshot(), "after the restart")
	}})
	if !slices.ContainsFunc(r.found, func(f finding) bool { return f.rule == "P15-closed" }) {
		t.Errorf("findings %.600v, want a closed disk", r.found)
	}
}

// checkOtherUse: marsd does not write to a disk that is in other use.
func (w *world) checkOtherUse(n *node, when string) {
	w.mu.Lock()
	want := n.otherUse
	w.mu.Unlock()
	if want == nil {
		return
	}
	disk, err := w.readDisks(n.files())
	if err != nil {
		return
	}
	if k := differ(disk, want); k >= 0 {
		w.violation("P15", "%s, %s: its disk is in other use, and was written at %d", n.name, when, k)
	}
}
