package cluster

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"syscall"
	"time"

	"mars/cluster/history"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/elapsed"
	"mars/internal/message"
	"mars/symlinktree"
)

// publish writes the status links that have changed. A node that is no member any more deletes them.
func (w *worker) publish(s *symlinktree.Snapshot, f plan.Facts, msgs message.Set) {
	node := w.Node
	if _, member := s.Get(w.Res.DataPath(node)); !member {
		w.device.Hide()
		w.cleanUp(s)
		return
	}
	put := func(name, value string) { w.Put(w.Res.ActualPath(node, name), value) }
	flag := func(name string, on bool) { put(name, symlinktree.SwitchValue(on)) }
	_, eng := w.Storage()
	var st device.Status
	if eng != nil {
		st = eng.Status()
	}
	exported := w.device.Exists()
	if known, _ := s.Get(w.Res.ActualPath(node, symlinktree.Unconfirmed)); f.Unconfirmed || known != "" {
		flag(symlinktree.Unconfirmed, f.Unconfirmed)
	}
	if known, _ := s.Get(w.Res.ActualPath(node, symlinktree.RestoredAt)); known != "" && !f.Unconfirmed {
		put(symlinktree.RestoredAt, "0")
	}
	if p, _ := s.Get(w.Res.PrimaryPath()); f.Unconfirmed && p != "" && p != node {
		w.Put(w.Res.SyncStatusPath(node), "0") // releases that do not know the link above understand this
	}
	flag(symlinktree.LogRecovered, w.ownEndKnown(s) || w.allPublished(s, f))
	flag("is-attached", eng != nil)
	flag("is-primary", exported || f.Mode == plan.ModeLogging || w.step.becomingPrimary)
	flag("is-replaying", f.Replaying() || w.step.name == plan.Replay{On: false}.String()) // a pause has begun only when the disk is at a log position
	put(symlinktree.ReplayPaused, w.replayPausedStamp(s, f, st))
	flag("is-copying", w.fetch.Works())
	flag("is-syncing", w.sync.Running())
	flag("has-emergency", f.Space.Emergency)
	flag("is-emergency", st.Mode == device.Bypassing || st.Mode == device.Draining)
	if order, ok := s.Entry(w.Res.PrimaryPath()); ok && !w.step.becomingPrimary {
		put(symlinktree.KnownOrder, order.Stamp.String()) // after is-primary: a node that sees this link also sees what an older designation has led to
	}
	texts := make(map[string]string)
	w.device.Publish(put, texts)
	for key, text := range texts {
		msgs.Say(key, text)
	}
	flag("if-on", exported)
	if w.device.Exported() {
		inFlight := w.device.InFlight()
		put("device-size", strconv.FormatInt(st.Size, 10))
		if known := w.Get(w.Res.ActualPath(node, "if-flying")); inFlight == 0 || known == "0" || known == "" || time.Since(w.status.rates.at) >= time.Second {
			put("if-flying", strconv.Itoa(inFlight)) // the exact number changes all the time
		}
		put("if-state", strconv.Itoa(errno(st.LogErr)))
	}
	w.publishSlowRequest()
	put("replay-code", replayCode(w.replayStopErr(st, f), f))
	put(symlinktree.LogDamage, damageLink(f.Damage))
	if f.OtherDisk != nil || w.Get(w.Res.ActualPath(node, symlinktree.DiskDiffers)) != "" {
		put(symlinktree.DiskDiffers, f.OtherDisk.String())
	}
	put("disk-error", strconv.Itoa(errno(st.DiskErr)))
	w.publishSyncMode(s, put, msgs, st)
	w.publishVersions(f, st)
	w.publishFetched(f)
	w.publishRates(put, st)
	w.reportDiskFault(s, msgs, st)
	w.reportHold(msgs)
	w.reportRemovedLog(s, msgs)
	if w.sourceDamage(f) != nil {
		for _, key := range []string{plan.ReasonReplayStop, plan.ReasonRefetch} {
			msgs[key] = cmp.Or(msgs[key], w.messages().Current(key).Message)
		}
	}
	w.publishMessages(msgs, st)
}

// slowRequest is the age at which a request without an answer is published.
const slowRequest = 2 * time.Second

// publishSlowRequest publishes since when the oldest request of the device has had no answer. The link exists only
// while a request takes long.
func (w *worker) publishSlowRequest() {
	path := w.Actual("if-completion-stamp")
	known, err := symlinktree.ParseStamp(w.Get(path))
	age := w.device.OldestRequest()
	since := time.Now().Add(-age)
	switch {
	case age >= slowRequest && (err != nil || since.Sub(known.Time()).Abs() > slowRequest):
		w.Put(path, symlinktree.Stamp(since.UnixNano()).String())
	case age < slowRequest && err == nil:
		if err := w.Tree.Delete(path); err != nil {
			w.Log.Error("cannot delete link", keyPath, path, keyErr, err)
		}
	}
}

// decide returns the actions of the plan. It limits replay before any of them is executed.
func (w *worker) decide(s *symlinktree.Snapshot, f plan.Facts) []plan.Action {
	p := plan.Decide(s, w.Res, f)
	if _, eng := w.Storage(); eng != nil {
		eng.SetReplayLimit(p.ReplayLimit)
		w.branchedAt.Store(&p.Left)
	}
	return p.Actions
}

// cleanUp deletes the status links of this node after it has left the resource. Tombstones arrive in any order, so a
// node that has not received that of its membership yet can publish status links again.
func (w *worker) cleanUp(s *symlinktree.Snapshot) {
	node, t := w.Node, w.Tree
	if e, known := s.Entry(w.Res.DataPath(node)); known && e.IsDeleted() {
		if err := errors.Join(w.Remove(w.File("resync")), w.Remove(w.File("written")), w.Remove(w.File("lineage")), w.Remove(w.File(elapsed.FileName))); err != nil {
			w.Log.Error("cannot remove a file", keyPath, w.Dir(), keyErr, err)
		}
	}
	for _, path := range plan.Leftovers(s, w.Res, node) {
		_, member := t.Get(w.Res.DataPath(node))
		_, device := t.Get(w.Res.DevicePath(node))
		if member || device {
			return // it joins again
		}
		if err := t.Delete(path); err != nil {
			w.Log.Error("cannot delete link", keyPath, path, keyErr, err)
		}
	}
}

// replayPausedStamp returns the stamp of the switch that has paused replay, if the disk is exactly at a log position
// and stays there; else 0.
func (w *worker) replayPausedStamp(s *symlinktree.Snapshot, f plan.Facts, st device.Status) string {
	e, _ := s.Entry(w.Res.TodoPath(w.Node, symlinktree.SwitchAllowReplay))
	exact := st.DirtyEnd == st.Applied.Offset && st.Applied == st.IngestEnd
	if symlinktree.Switch(e.Value) || w.step.name != "" || f.Mode != plan.ModeIdle || f.Pausing || st.Mode != device.Idle || !exact {
		return "0"
	}
	return e.Stamp.String()
}

// publishDiskSize publishes the size of the disk of a member. Volumes grow while they are open, and marsadm resize
// needs the size.
func (w *worker) publishDiskSize() {
	if !w.Member() {
		return
	}
	if eng := w.Engine(); eng != nil {
		size := eng.DiskSize()
		w.Put(w.Res.ActSizePath(w.Node), strconv.FormatInt(size, 10))
		w.disk.size.Store(size)
	}
}

// publishNewDiskSize is publishDiskSize if the size has changed. It is called for all resources at each heartbeat, and an unchanged size costs one system call.
func (w *worker) publishNewDiskSize() {
	if eng := w.Engine(); eng != nil && eng.DiskSize() != w.disk.size.Load() {
		w.publishDiskSize()
	}
}

// ownEndKnown returns false while this node has not found and published the real end of its own logs since it started:
// its version links can be too short.
func (w *worker) ownEndKnown(s *symlinktree.Snapshot) bool {
	in := plan.ReadIntent(s, w.Res, w.Node)
	return w.own.recovered.Load() && w.own.endsPublished || in.Pos.Origin != w.Node && history.Read(s, w.Res).Newest(w.Node).Log.Seq <= in.Pos.Seq
}

// allPublished reports whether the own logs end where the version links say. That is all that a node without its disk
// can tell, because it cannot recover them.
func (w *worker) allPublished(s *symlinktree.Snapshot, f plan.Facts) bool {
	newest := history.Read(s, w.Res).Newest(w.Node)
	l, exists := f.FindLog(newest.Log)
	if f.Mode != plan.ModeDetached || !f.Heard || f.Unconfirmed || !exists || l.Size != newest.Offset {
		return false
	}
	return !slices.ContainsFunc(f.Logs, func(l plan.LogFact) bool { return l.Name.Host == w.Node && l.Name.Seq > newest.Log.Seq })
}

// replayStopErr returns why replay or recovery has stopped; nil if it has not.
func (w *worker) replayStopErr(st device.Status, f plan.Facts) error {
	switch m := w.fetch.Missing(); {
	case w.own.damage != nil:
		return errors.Join(w.own.damageErr, syscall.EBADMSG)
	case st.ReplayErr != nil:
		return st.ReplayErr
	case w.refusedLog(st) != nil:
		return w.refusedLog(st)
	case !m.Log.IsZero() && f.SizeOf(m.Log) <= m.Offset && f.Ingested == f.SizeOf(f.Current) && (f.Current == m.Log || w.comesNext(f.Current, m.Log)):
		return fs.ErrNotExist // no member has sent the rest of it
	}
	return w.sourceDamage(f)
}

// rates computes the per-second links of the original from counters.
type rates struct {
	at      time.Time
	last    device.Counters
	fetch   int64
	pending bool // rates have to be published again, at least once as 0
}

// publishRates writes operations/s and KiB/s; they fall to 0 when nothing moves.
func (w *worker) publishRates(put func(name, value string), st device.Status) {
	r := &w.status.rates
	now := time.Now()
	d := now.Sub(r.at)
	c, l := st.Counters, r.last
	fetched := w.fetch.Bytes()
	moves := c != l || fetched != r.fetch
	if d < time.Second {
		r.pending = r.pending || moves
		return
	}
	w.publishDiskSize()
	per := func(n int64) int64 { return int64(float64(max(0, n)) / d.Seconds()) }
	ops := map[string]int64{
		"if":     per(c.ReadOps + c.WriteOps - l.ReadOps - l.WriteOps),
		"replay": per(c.ReplayOps - l.ReplayOps),
		"file":   0, "sync": 0,
	}
	kib := map[string]int64{
		"if":     per(c.ReadBytes+c.WriteBytes-l.ReadBytes-l.WriteBytes) >> 10,
		"write":  per(c.WriteBytes-l.WriteBytes) >> 10,
		"replay": per(c.ReplayBytes-l.ReplayBytes) >> 10,
		"file":   per(fetched-r.fetch) >> 10,
		"sync":   per(c.SyncSame+c.SyncDifferent-l.SyncSame-l.SyncDifferent) >> 10,
	}
	for k, v := range ops {
		put("ops-"+k+"_rate", strconv.FormatInt(v, 10))
	}
	for k, v := range kib {
		put("amount-"+k+"_rate", strconv.FormatInt(v, 10))
	}
	r.at, r.last, r.fetch, r.pending = now, c, fetched, moves
}
