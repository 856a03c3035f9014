package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"mars/cluster/history"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// recoverLog finds the real end of this node's logs after a restart. publishOwnEnds
// publishes it.
func (w *worker) recoverLog(ctx context.Context, a plan.Recover) (func(), error) {
	_, eng := w.Storage()
	end, torn, err := eng.RecoverKnown(ctx, a.Known, a.Force)
	if err != nil {
		return func() { w.setDamage(err, a.Force) }, err
	}
	if a.Force {
		if err := w.deleteVersionsAfter(end.Log); err != nil {
			return nil, err
		}
	}
	if torn > 0 && !a.Force {
		w.Log.Warn("cut the unfinished end off the log of this node; no FLUSH or FUA had confirmed it", keyPos, end.String(), "bytes", torn)
	}
	chain, _ := w.Storage()
	for _, l := range w.ownLogs() {
		chain.MarkComplete(l)
	}
	return w.setRecovered, w.Sync()
}

// publishOwnEnds publishes the lengths of this node's logs after a recovery, once all members have sent their links.
// Earlier it would replace links of peers that show that this machine had longer logs before it was restored
// (noticeLostLog).
func (w *worker) publishOwnEnds() {
	if !w.own.recovered.Load() || w.own.endsPublished || w.step.name != "" || w.Engine() == nil {
		return
	}
	if s := w.Links(); !w.n.peers.FirstContactDone(symlinktree.Members(s, w.Res)) || w.n.merger.Unconfirmed(s, w.Res) {
		return
	}
	var err error
	for _, l := range w.ownLogs() {
		err = errors.Join(err, w.publishLength(l))
	}
	if err = errors.Join(err, w.Sync()); err != nil {
		w.Log.Error("cannot publish the lengths of the logs of this node", keyErr, err)
		return
	}
	w.own.endsPublished = true
}

// publishClosedEnd finds and publishes the end of the newest own log while the disk cannot be opened. Another member
// can then fetch everything that was written, and take over without a loss. Damage before the published length is
// left to recoverLog, which needs the disk.
func (w *worker) publishClosedEnd(ctx context.Context) error {
	s := w.Links()
	chain, _ := w.Storage()
	newest := history.Read(s, w.Res).Newest(w.Node)
	if chain == nil || newest.Log.IsZero() || !w.n.peers.FirstContactDone(symlinktree.Members(s, w.Res)) ||
		w.n.merger.Unconfirmed(s, w.Res) {
		return nil
	}
	if size, err := chain.Size(newest.Log); err != nil || size <= newest.Offset {
		return nil // recoverLog reports what is missing
	}
	size, err := chain.Rewrite(newest.Log, newest.Offset) // a sync can have failed before the crash
	if err != nil {
		return fmt.Errorf("sync %s: %w", newest.Log, err)
	}
	r, err := chain.NewReader(newest.Log, logfile.ReaderOptions{Start: newest.Offset, End: size, Durable: newest.Offset,
		DurableKnown: true})
	if err != nil {
		return err
	}
	defer r.Close()
	for err == nil {
		_, err = r.Next(ctx)
	}
	var torn *logfile.TornError
	switch {
	case errors.As(err, &torn):
		if err := chain.Truncate(newest.Log, r.Offset()); err != nil {
			return err
		}
	case !errors.Is(err, io.EOF):
		return err
	}
	w.Log.Info("the disk cannot be opened: other members can fetch the end of the log of this node",
		keyPos, logfile.Position{Log: newest.Log, Offset: r.Offset()}.String())
	return errors.Join(w.publishVersion(newest.Log, r.Offset()), w.Sync())
}

// setDamage stores why this node's logs cannot be recovered.
func (w *worker) setDamage(err error, forced bool) {
	var d *device.DamageError
	w.own.damage, w.own.damageErr = nil, nil
	if errors.As(err, &d) {
		w.own.damage, w.own.damageErr = &plan.Damage{At: d.At, Lost: d.Lost, Reason: d.Err.Error(), Forced: forced}, d.Err
	} else if forced {
		w.own.damage = &plan.Damage{Reason: err.Error(), Forced: true}
	}
}

// deleteVersionsAfter deletes this node's version links of the logs after last, which were discarded.
func (w *worker) deleteVersionsAfter(last logfile.Name) error {
	for _, e := range w.Tree.Snapshot().List(w.Res.Dir()) {
		if at, ok := schema.Version.Match(e.Path); !ok || at.Host != w.Node || at.Seq <= last.Seq {
			continue
		}
		if err := w.Tree.Delete(e.Path); err != nil {
			return err
		}
	}
	return nil
}

// maxDiscardedSeq returns the highest number of a log that a recovery has set aside, or of which it has discarded a part
// that the disk can have; 0: none.
func (w *worker) maxDiscardedSeq() (seq int) {
	list, err := w.FS.ReadDir(w.Dir())
	if err != nil {
		w.Log.Error("cannot list logfiles", keyPath, w.Dir(), keyErr, err)
	}
	for _, e := range list {
		if name, ok := logfile.ParseSetAside(e.Name()); ok {
			seq = max(seq, name.Seq)
		}
	}
	return seq
}

// hasDiscardedTail reports whether the disk can have writes that the log lost when its damage was discarded.
func (w *worker) hasDiscardedTail(log logfile.Name) bool {
	list, _ := w.FS.ReadDir(w.Dir()) // maxDiscardedSeq reports the error
	return slices.ContainsFunc(list, func(e fs.DirEntry) bool {
		name, ok := logfile.ParseSetAside(e.Name())
		return ok && name == log
	})
}

// forgetOldContent is called before a sync that compares all of the disk. It removes the notes about logs that were
// discarded and about fake-sync, and the verdict of verify, which apply to the old content only.
func (w *worker) forgetOldContent() error {
	sync := func() error { return w.Sync() }
	if err := sync(); err != nil { // first make durable that the disk is not consistent
		return err
	}
	chain, _ := w.Storage()
	return errors.Join(chain.ForgetGivenUp(), w.Tree.Delete(schema.Faked.Of(w.Res, w.Node).Path), w.verify.Forget(), sync())
}

func (w *worker) setRecovered() {
	w.own.damage, w.own.damageErr = nil, nil
	w.own.maxDiscardedSeq, w.own.diskAheadOf = w.maxDiscardedSeq(), logfile.Name{}
	if cur := w.Engine().Status().Current; w.hasDiscardedTail(cur) {
		w.own.diskAheadOf = cur
	}
	w.own.endsPublished = false
	w.own.recovered.Store(true)
}

// ownLogs returns the logs of this node that the engine has passed since the replay position, ascending.
func (w *worker) ownLogs() (own []logfile.Name) {
	chain, eng := w.Storage()
	st := eng.Status()
	for log := st.Current; !log.IsZero() && log.Seq >= st.Applied.Log.Seq; {
		if _, here := chain.Look(log); here && log.Host == w.Node {
			own = append(own, log)
		}
		r, _ := w.disk.lineage.Record(log)
		log = r.Prev.Log
	}
	slices.Reverse(own)
	return own
}
