package sim

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/logfile"
	"mars/symlinktree"
)

// writeHistory has all writes of one branch: of one application, or of several that follow each other by handovers. A forced
// failover begins another branch.
type writeHistory struct {
	id       int
	j        *oracle.Journal
	parent   *writeHistory
	fork     int                       // acknowledged writes of the parent at the fork
	server   *session                  // the last device of this branch
	power    atomic.Bool               // the machine of that device has lost power since
	forced   bool                      // it began with a forced failover
	torn     bool                      // a write in emergency mode has failed, and may be on the disk in part
	missed   int                       // acknowledged writes of the parent that the failover has lost
	closed   atomic.Bool               // a round has ended with the device on another history
	bypassed atomic.Bool               // a check of this round has seen its device in emergency mode
	rebased  bool                      // its journal begins with an image, and has no requests of the parent
	lost     atomic.Pointer[published] // set if the machine of its primary was installed again or restored

	// log is the number of the log at the last answer, or of the one after the gap. until is the tick of that answer,
	// and before the tick of the last answer in an earlier log. Guarded by mu of the world.
	log           int
	before, until uint64

	confirmed   uint64 // number of the last FLUSH that has waited for all members
	confirmedAt time.Duration
	// lastSync is the last FLUSH that members have confirmed in mode sync. Guarded by mu of the world.
	lastSync confirmation
}

// addHistory begins a branch over base (nil: the initial content), or with the journal of a fork.
func (w *world) addHistory(base io.ReaderAt, j *oracle.Journal) *writeHistory {
	h := &writeHistory{id: len(w.history) + 1, j: j}
	if j == nil {
		cfg := oracle.JournalConfig{Run: w.s.seed, Branch: uint32(h.id), Size: w.s.disk, TrimZeroes: true, Base: base}
		if base == nil {
			cfg.Initial = w.s.initialBytes() / oracle.SectorSize
		}
		var err error
		if h.j, err = oracle.NewJournal(cfg); err != nil {
			panic(err)
		}
	}
	w.mu.Lock()
	w.history = append(w.history, h)
	w.mu.Unlock()
	return h
}

// histories returns the histories that a disk may have in this round.
func (w *world) histories() []*writeHistory {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.history), func(h *writeHistory) bool { return h.closed.Load() })
}

func (h *writeHistory) judge(img []byte, level oracle.Durability) *oracle.Verdict {
	v, err := h.j.CheckImage(bytes.NewReader(img), oracle.Options{Durable: level, MaxViolations: 3, Torn: h.torn})
	if err != nil {
		panic(err)
	}
	return v
}

// acked counts the acknowledged changes.
func (h *writeHistory) acked() (n int) {
	for _, r := range h.j.Requests() {
		if isAckedChange(r) {
			n++
		}
	}
	return n
}

func isAckedChange(r oracle.Request) bool {
	return r.Complete != 0 && r.Kind != oracle.KindFlush && !r.Void
}

// beganWith returns the last device that began with a log, or nil. Devices of closed histories do not count. mu is held.
func (w *world) beganWith(log logfile.Name) *session {
	for _, s := range slices.Backward(w.sessions) {
		if s.log == log && !s.hist.closed.Load() {
			return s
		}
	}
	return nil
}

// before returns the device whose log the log of s continues, by the version links of its node; nil for the first one.
// Devices of closed histories do not count.
func (w *world) before(s *session) *session {
	w.mu.Lock()
	defer w.mu.Unlock()
	log := s.log
	if x := w.beganWith(log); x != nil {
		return x // it continues the log that it had begun, without writes
	}
	for range 100 {
		v, err := value.ParseVersion(s.n.get(schema.Version.Of(res, log.Seq, s.n.name).Path))
		prev, ok := v.Predecessor()
		if err != nil || !ok {
			break
		}
		log = logfile.Name{Seq: prev.Seq, Host: prev.Origin}
		if x := w.beganWith(log); x != nil {
			return x
		}
	}
	// Its links are deleted: take the last device of that host before.
	for _, x := range slices.Backward(w.sessions) {
		if x.log.Host == log.Host && x.log.Seq <= log.Seq && !x.hist.closed.Load() {
			return x
		}
	}
	return nil
}

// attribute determines which history a new device continues, and checks its content: no required write may be missing,
// and no other node may serve that history.
func (w *world) attribute(s *session, img []byte) {
	h := w.histories()[0]
	if b := w.before(s); b != nil {
		h = b.hist
	}
	forced := s.n.takeForce()
	if forced {
		w.reclaim(nil)
	}
	w.mu.Lock()
	s.n.gaveUp = false
	w.mu.Unlock()
	level := oracle.Always
	lost := h.lost.Load()
	switch {
	case forced || lost != nil:
		level = oracle.OrderOnly
	case h.power.Load():
		level = oracle.Flushed
	}
	v := h.judge(img, level)
	switch {
	case v.OK():
	case w.crashedInEmergency(s):
		w.checkEmergencyDisk(s.n, h, img, s.log.Seq, "as a device")
		w.rebase(s, h, img)
		s.hist.forced = forced
		return
	default:
		w.violation("P3", "the device on %s (log %s, forced %v) lacks required writes of history %d (%v): %v", s.n.name, s.log, forced, h.id, level, v.Err())
		w.rebase(s, h, img)
		return
	}
	if lost != nil && !forced {
		w.checkSuccessor(s.n, lost)
	} else if !forced {
		for _, x := range w.sessions {
			if x.hist == h && x.serves() {
				w.violation("one-primary", "%s becomes primary while %s still serves the same history %d", s.n.name, x.n.name, h.id)
			}
		}
		if err := h.j.Resolve(v); err != nil {
			w.rebase(s, h, img)
			return
		}
		w.mu.Lock()
		s.hist, h.server = h, s
		w.mu.Unlock()
		h.power.Store(false)
		return
	}
	j, err := h.j.Fork(uint32(len(w.history)+1), v, nil)
	if err != nil {
		w.rebase(s, h, img)
		s.hist.forced = true
		return
	}
	f := w.addHistory(nil, j)
	f.parent, f.fork, f.server, f.forced, f.missed = h, h.acked(), s, true, v.Lag
	s.hist = f
	w.outdate(s.n)
	w.checkConfirmed(s.n, h, f)
}

// crashedInEmergency reports whether the node of this device has crashed in emergency mode.
func (w *world) crashedInEmergency(s *session) bool {
	t := s.inc.node.Tree().Snapshot()
	rep, ok := position(t, s.n.name)
	return ok && s.n.unordered(s.inc.fs, t, rep)
}

// rebase begins a history with the present content of a device, because it is not completely known: its last writes had
// no order, or no check can tell which of them it has.
func (w *world) rebase(s *session, h *writeHistory, img []byte) {
	f := w.addHistory(bytes.NewReader(img), nil)
	f.server, f.parent, f.fork, f.rebased = s, h, h.acked(), true
	s.hist = f
	w.outdate(s.n)
}

// padded returns the image of a device, extended by the initial content: the device may have grown on another node.
func (w *world) padded(img []byte) []byte {
	if len(img) == len(w.base) {
		return img
	}
	return slices.Concat(img, w.base[len(img):])
}

// devicePart returns the part of a disk that is in the device by the links t, padded: the disk can be larger than the
// device, and the node may not know a new size yet.
func (w *world) devicePart(disk []byte, t schema.Reader, node string) []byte {
	return w.padded(ownVolumes(disk[:min(replicaSize(t, node), w.s.disk)], t, node))
}

// position returns the position of a node's disk; false if the disk is not consistent by the links.
func position(t schema.Reader, node string) (rep symlinktree.Replay, ok bool) {
	get := func(p string) string { v, _ := t.Get(p); return v }
	if !hasOwnDisk(t, node) || value.LeadingInt(get(schema.SyncStatus.Of(res, node).Path)) < replicaSize(t, node) {
		return rep, false
	}
	rep, err := value.ParseReplay(get(schema.Replay.Of(res, node).Path))
	if err != nil {
		return rep, false
	}
	if v := get(schema.SyncPos.Of(res, node).Path); v != "" {
		end, err := value.ParseReplay(v)
		end.Min, end.Len = end.End(), 0
		if err != nil || symlinktree.CompareReplay(rep, end) < 0 {
			return rep, false
		}
	}
	return rep, true
}

// hasOwnDisk reports whether a node is a member, and has the disk of that membership.
func hasOwnDisk(t schema.Reader, node string) bool {
	get := func(p string) string { v, _ := t.Get(p); return v }
	return get(schema.Disk.Of(res, node).Path) != "" && !isOn(get(schema.StatusDir.Of(res, node).Path+"/unconfirmed")) && !isOn(get(schema.StatusDir.Of(res, node).Path+"/disk-differs"))
}

// partialPosition is position, also for a node that has only the earlier volumes.
func partialPosition(t schema.Reader, node string) (symlinktree.Replay, bool) {
	if hasOwnDisk(t, node) && diskstate.ConsistentSize(t, res, node) > 0 {
		return schema.Replay.Of(res, node).Lookup(t)
	}
	return position(t, node)
}

// checkDisk is P4: after replaying the dirty zone, the disk is a prefix of a history.
func (w *world) checkDisk(n *node, fs *crashfs.FS, t schema.Reader, when string) {
	rep, ok := partialPosition(t, n.name)
	if !ok || n.diskNotOpened(t) {
		return
	}
	emergency := n.unordered(fs, t, rep)
	if !emergency {
		w.checkBranch(n, fs, rep, t, when)
	}
	img, err := w.repaired(fs, rep)
	if err != nil {
		w.violation("P4", "%s, %s: the dirty zone of %v cannot be replayed: %v", n.name, when, rep, err)
		return
	}
	img = w.devicePart(img, t, n.name)
	if emergency {
		if h := w.served(n); h != nil {
			w.checkEmergencyDisk(n, h, img, rep.Seq, when)
		}
		return
	}
	var first *oracle.Verdict
	for _, h := range w.histories() {
		v := h.judge(img, oracle.OrderOnly)
		if v.OK() {
			n.foreign.Store(false)
			return
		}
		if first == nil || v.Total < first.Total {
			first = v
		}
	}
	w.violation("P4", "%s, %s: the disk at %v is no prefix of any history: %v", n.name, when, rep, first.Err())
}

// diskNotOpened reports whether n has a disk that marsd has not checked yet.
func (n *node) diskNotOpened(t schema.Reader) bool {
	attached, _ := t.Get(schema.StatusDir.Of(res, n.name).Path + "/is-attached")
	other, _ := t.Get(schema.StatusDir.Of(res, n.name).Path + "/disk-differs")
	if isOn(attached) || isOn(other) {
		n.unseen.Store(false)
	}
	return n.unseen.Load()
}

// repaired returns the disk after replaying the dirty zone, as after a restart.
func (w *world) repaired(fs *crashfs.FS, rep symlinktree.Replay) ([]byte, error) {
	disk, err := w.readDisks(fs)
	if err != nil || rep.Len == 0 {
		return disk, err
	}
	name := logfile.Name{Seq: rep.Seq, Host: rep.Origin}.String()
	log, err := fs.ReadFile(root + "/" + res.Dir() + "/" + name)
	if err != nil {
		return nil, err
	}
	return replayed(disk, name, log, rep.Min, rep.End())
}

// replayed returns the disk after replaying a log between two positions, and on an error with the records before it.
func replayed(disk []byte, name string, log []byte, from, to int64) ([]byte, error) {
	size := int64(len(disk))
	img := logoracle.NewImage(bytes.NewReader(disk), size)
	err := logoracle.Parse(bytes.NewReader(log), name, to, logoracle.Options{Size: size}, func(r *logoracle.Record) error {
		if r.Offset < from {
			return nil
		}
		switch r.Code {
		case logoracle.CodeWrite:
			_, err := img.WriteAt(r.Data, r.Pos)
			return err
		case logoracle.CodeDiscard, logoracle.CodeZeroes:
			return img.Zero(r.Pos, r.Range)
		}
		return nil
	})
	out := make([]byte, size)
	if _, rerr := img.ReadAt(out, 0); rerr != nil {
		return nil, rerr
	}
	return out, err // up to the error
}

// records returns the number of records in a log.
func records(name string, log []byte) (n int) {
	_ = logoracle.Parse(bytes.NewReader(log), name, int64(len(log)), logoracle.Options{Size: oneByOne.Size()}, func(*logoracle.Record) error { n++; return nil })
	return n // up to the first incomplete one
}

// logs reads the logfiles of a node.
func logs(fs *crashfs.FS) map[logfile.Name][]byte {
	out := map[logfile.Name][]byte{}
	dir := root + "/" + res.Dir()
	list, err := fs.ReadDir(dir)
	if err != nil {
		return out
	}
	for _, e := range list {
		name, err := logfile.ParseName(e.Name())
		if err != nil || e.Type()&os.ModeType != 0 {
			continue
		}
		if p, err := fs.ReadFile(path.Join(dir, e.Name())); err == nil {
			out[name] = p
		}
	}
	return out
}

// checkLogs is P5 and P7: the copy of a log is not longer than the original, and has the same bytes.
func (w *world) checkLogs(when string) {
	all := make([]map[logfile.Name][]byte, len(w.nodes))
	for i, n := range w.nodes {
		all[i] = logs(n.files())
	}
	for i, n := range w.nodes {
		for name, copied := range all[i] {
			if name.Host == n.name {
				continue
			}
			author := strings.Index("abcd", name.Host)
			own, ok := all[author][name]
			if !ok {
				continue
			}
			if len(copied) > len(own) && int64(name.Seq) > w.nodes[author].rewound.Load() {
				w.violation("P5", "%s, %s: it has %d bytes of %s, but the original only %d", n.name, when, len(copied), name, len(own))
			} else if k := differ(copied[:min(len(copied), n.verifiedLength(name))], own); k >= 0 {
				w.violation("P7", "%s, %s: its copy of %s (%d bytes, %d verified) differs at %d from the original (%d bytes)", n.name, when, name, len(copied), n.verifiedLength(name), k, len(own))
			}
		}
	}
}

// verifiedLength returns how much of the copy of a log must be correct. That is all of it, but after a power cut only what the
// node has replayed, and what its version link covers. Replay verifies the rest and fetches it again.
func (n *node) verifiedLength(name logfile.Name) int {
	n.mu.Lock()
	left, cut := n.left[name]
	n.mu.Unlock()
	if !cut {
		return math.MaxInt
	}
	known := 0
	if v, err := value.ParseVersion(n.get(schema.Version.Of(res, name.Seq, n.name).Path)); err == nil && v.Seq == name.Seq && v.Origin == name.Host {
		known = int(v.Pos)
	}
	if rep, err := value.ParseReplay(n.get(schema.Replay.Of(res, n.name).Path)); err == nil && rep.Seq == name.Seq && rep.Origin == name.Host {
		known = max(known, int(rep.End()))
	}
	if known >= left {
		return math.MaxInt // what was added later was written after that power cut
	}
	return known
}

// noteCopyLengths notes the lengths of the copies after a power cut.
func (n *node) noteCopyLengths(img *crashfs.FS) {
	left := map[logfile.Name]int{}
	for name, p := range logs(img) {
		left[name] = len(p)
	}
	n.mu.Lock()
	n.left = left
	n.mu.Unlock()
}

func differ(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return -1
}

// check runs all checks while the cluster stands still.
func (w *world) check(when string) {
	if w.failed() {
		return
	}
	w.stat(func(s *stats) { s.checks++ })
	serving := map[*writeHistory]*session{}
	for _, x := range w.sessions {
		if !x.serves() {
			continue
		}
		if y := serving[x.hist]; y != nil && y.n != x.n {
			w.violation("one-primary", "%s: %s and %s serve history %d", when, y.n.name, x.n.name, x.hist.id)
		}
		serving[x.hist] = x
		if x.n.inEmergency() {
			x.hist.bypassed.Store(true)
		}
		w.checkNeeded(x, when)
	}
	for a, x := range serving {
		for b, y := range serving {
			if a.id < b.id && !divided(a, b) {
				w.violation("one-primary", "%s: %s and %s serve histories %d and %d, which no forced failover has divided", when, x.n.name, y.n.name, a.id, b.id)
			}
		}
	}
	w.upToDate(serving)
	for _, n := range w.nodes {
		if s := n.snapshot(); s != nil && n != w.links.rogue {
			w.links.look(n, s, when)
			w.checkFalseSplit(n, s, when)
			w.checkRefusal(n, s, when)
			w.checkFalseAlarm(n, s, when)
			w.checkFalseClosing(n, s, when)
			w.checkShown(n, s, when)
			if !n.files().Frozen() {
				w.checkDisk(n, n.files(), s, when)
				w.checkSnapshots(n, s, when)
			}
			w.checkOtherUse(n, when)
		}
	}
	w.checkLogs(when)
	w.checkGreen(when)
}

// checkImage checks the disks of n after a power cut.
func (w *world) checkImage(n *node, fs *crashfs.FS) {
	t, err := symlinktree.Open(root, symlinktree.Options{FS: fs, Node: n.name, ReadOnly: true})
	if err != nil {
		w.violation("start", "the tree of %s cannot be read after a crash: %v", n.name, err)
		return
	}
	s := t.Snapshot()
	w.links.reset(n, s)
	w.checkDisk(n, fs, s, "after its crash")
	if h := w.lastServed(n); h != nil && h.power.Load() {
		link, _ := s.Get(schema.Replay.Of(res, n.name).Path)
		if rep, err := value.ParseReplay(link); err == nil {
			w.died(h, rep.Seq)
		}
	}
}

func (w *world) count() stats {
	st := stats{took: w.now(), dials: w.net.Dials(), snapshots: w.tally.snapshots}
	for _, s := range w.sessions {
		st.writes += s.ops
		st.acked += s.acked
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	st.checks, st.crashes, st.commands, st.refused = w.tally.checks, w.tally.crashes, w.tally.commands, w.tally.refused
	st.shown, st.rounds, st.reversed, st.judged = w.tally.shown, w.tally.rounds, w.tally.reversed, w.tally.judged
	st.failovers, st.wrongFailovers, st.compared, st.followed = w.tally.failovers, w.tally.wrongFailovers, w.tally.compared, w.tally.followed
	st.verified, st.repaired, st.added, st.removed = w.tally.verified, w.tally.repaired, w.tally.added, w.tally.removed
	st.confirmed, st.forced, st.splits, st.grown, st.emergency = w.confirmed, w.tally.forced, w.tally.splits, w.tally.grown, w.tally.emergency
	return st
}

func (w *world) stat(f func(s *stats)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&w.tally)
}

func (w *world) String() string { return fmt.Sprintf("seed %d", w.s.seed) }
