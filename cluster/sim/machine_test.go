package sim

import (
	"math/rand/v2"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
	"mars/symlinktree"
)

// replaceable returns the running marsd of a secondary that the cluster does not need: another node is primary, and
// there was no forced failover. Otherwise nil.
func (w *world) replaceable(n *node) *incarnation {
	w.mu.Lock()
	forced := w.forced
	w.mu.Unlock()
	inc := n.life()
	if inc == nil || inc.isDead() || forced || n.serving() != nil || n.get(schema.Primary.Of(res).Path) == n.name || n.get(schema.Disk.Of(res, n.name).Path) == "" {
		return nil
	}
	if p := w.primary(); p == nil || p == n {
		return nil
	}
	return inc
}

// primary returns the node that serves the device and is designated; nil if there is none.
func (w *world) primary() *node {
	for _, x := range w.nodes {
		if x.serving() != nil && x.get(schema.Primary.Of(res).Path) == x.name {
			return x
		}
	}
	return nil
}

// losable returns the primary and its running marsd, if another member has a copy that can replace it. Otherwise nil.
func (w *world) losable() (*node, *incarnation) {
	w.mu.Lock()
	forced := w.forced
	w.mu.Unlock()
	p := w.primary()
	if p == nil || forced || w.crowded(p) || p.inEmergency() {
		return nil, nil
	}
	inc := p.life()
	if inc == nil || inc.isDead() || !w.hasCopy(p) {
		return nil, nil
	}
	return p, inc
}

// hasCopy reports whether another member than p has a copy of its device. A member on which a command runs does not
// count: the command may be discarding that copy.
func (w *world) hasCopy(p *node) bool {
	for _, x := range w.nodes {
		s := x.snapshot()
		if x == p || s == nil || len(x.admin) > 0 || x.isStale() != "" || status.BehindHole(s, string(res), x.name) != "" {
			continue
		}
		if _, ok := position(s, x.name); ok {
			return true
		}
	}
	return false
}

// published is the end of the log of a lost primary, as far as other nodes know it.
type published struct {
	log logfile.Name
	end int64
}

// lose notes that the machine that served h is gone, and how much of its log the others know.
func (w *world) lose(n *node, h *writeHistory) {
	p := &published{}
	for _, x := range w.nodes {
		s := x.snapshot()
		if x == n || s == nil {
			continue
		}
		for _, e := range s.List(res.Dir()) {
			v, err := value.ParseVersion(e.Value)
			if err != nil || v.Origin != n.name || e.Path != schema.Version.Of(res, v.Seq, n.name).Path {
				continue
			}
			if v.Seq > p.log.Seq || (v.Seq == p.log.Seq && v.Pos > p.end) {
				p.log, p.end = logfile.Name{Seq: v.Seq, Host: n.name}, v.Pos
			}
		}
	}
	h.lost.Store(p)
}

// checkSuccessor: a member that becomes primary after the loss of the old one, without --force, has everything that was
// published.
func (w *world) checkSuccessor(n *node, p *published) {
	if p.end == 0 {
		return
	}
	v, err := value.ParseVersion(n.get(schema.Version.Of(res, p.log.Seq, n.name).Path))
	have := int64(len(logs(n.files())[p.log]))
	if err == nil && n.name != p.log.Host && v.Origin == p.log.Host && v.Seq == p.log.Seq {
		have = max(have, v.Pos)
	}
	if have < p.end {
		w.violation("P3", "%s became primary without --force with %d bytes of %s, but the lost primary had published %d", n.name, have, p.log, p.end)
	}
}

// replace ends marsd on n and starts the machine again with the disks img.
func (w *world) replace(n *node, inc *incarnation, img *crashfs.FS, e event) bool {
	if !inc.claim() {
		return false
	}
	h := w.lastServed(n)
	n.giveUp()
	n.halfDone(false)
	n.touched.Store(true)
	for l := range logs(inc.fs) {
		n.rewound.Store(max(n.rewound.Load(), int64(l.Seq)))
	}
	inc.fs.PowerCut()
	inc.die(false)
	if h != nil {
		w.lose(n, h)
	}
	n.noteCopyLengths(img)
	w.reboot(n, img, e.lasts, false)
	return true
}

// installed returns the disks of a machine that was installed again: other data on the disk, and only the links of
// join-cluster in the tree.
func (w *world) installed(n *node, e event) *crashfs.FS {
	disk := make([]byte, w.s.disk)
	fill(disk, e.arg)
	img := w.machine(n, disk)
	t, err := symlinktree.Open(root, symlinktree.Options{FS: img, Node: n.name, Clock: symlinktree.NewClock(n.clock.now)})
	if err != nil {
		panic(err)
	}
	const preliminary = symlinktree.Stamp(1e9)
	links := []symlinktree.Entry{{Path: schema.UUID.Path, Value: symlinktree.AnyUUID, Stamp: preliminary}}
	for _, x := range w.nodes {
		links = append(links, symlinktree.Entry{Path: schema.Address.Of(x.name).Path, Value: x.ip + ":7777", Stamp: preliminary})
	}
	for _, l := range links {
		if err := t.SetAt(l.Path, l.Value, l.Stamp); err != nil {
			panic(err)
		}
	}
	img.SyncAll()
	n.installed.Store(true)
	return img
}

// fill fills a disk with other data.
func fill(disk []byte, arg uint64) {
	rng := rand.New(rand.NewPCG(arg, 0x6e6577))
	for i := range disk {
		disk[i] = byte(rng.Uint32())
	}
}

// rebuild installs a secondary again, and lets it join.
func (w *world) rebuild(n *node, e event) {
	inc := w.replaceable(n)
	if inc == nil {
		w.note("%s is needed: not installed again", n.name)
		return
	}
	if !w.replace(n, inc, w.installed(n, e), e) {
		return
	}
	for range 5 {
		if w.stopped() || (n.get(schema.Disk.Of(res, n.name).Path) != "" && n.joinAgain(commandTime)) {
			return
		}
		time.Sleep(time.Second)
	}
}

// rebuildPrimary installs the machine of the primary again.
func (w *world) rebuildPrimary(e event) {
	n, inc := w.losable()
	if n == nil {
		w.note("no primary can be spared: none is installed again")
		return
	}
	w.replace(n, inc, w.installed(n, e), e)
}

// joinAgain renews a membership that only the other nodes know.
func (n *node) joinAgain(timeout time.Duration) bool {
	n.giveUp()
	code, _ := n.marsadm(timeout, n.joinArgs()...)
	n.halfDone(code == 0)
	return code == 0
}

// restore returns a secondary with all its disks to an earlier state.
func (w *world) restore(n *node, e event) {
	inc := w.replaceable(n)
	if inc == nil {
		w.note("%s is needed: not restored", n.name)
		return
	}
	img := inc.fs.KillState()
	if !w.later(e) {
		return
	}
	if inc = w.replaceable(n); inc == nil || !w.replace(n, inc, img, e) {
		return
	}
	// Its marsd is killed once more when it has received its former position.
	time.Sleep(time.Duration(1+e.arg>>16%200) * time.Millisecond)
	w.kill(n, e)
}

// restorePrimary returns the primary with all its disks to an earlier state.
func (w *world) restorePrimary(e event) {
	n, inc := w.losable()
	if n == nil {
		w.note("no primary can be spared: none is restored")
		return
	}
	img := inc.fs.KillState()
	if !w.later(e) {
		return
	}
	if now, _ := w.losable(); now != n || n.life() != inc {
		w.note("%s is not the primary any more: not restored", n.name)
		return
	}
	w.replace(n, inc, img, e)
}

// later waits until a snapshot is old enough; false if the run ends before.
func (w *world) later(e event) bool {
	return w.wait(time.Duration(200+e.arg%1500) * time.Millisecond)
}
