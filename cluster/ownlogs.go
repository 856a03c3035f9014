package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync/atomic"

	"mars/cluster/history"
	"mars/cluster/internal/planning"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// ownLogs finds and publishes the ends of the logs that this node has written.
type ownLogs struct {
	resource
	versions *versionLinks

	recovered       atomic.Bool // their real end is known; before, peers get only what was published
	endsPublished   bool        // their lengths are in the tree
	damage          *plan.Damage
	damageErr       error        // after damage
	maxDiscardedSeq int          // highest number of a log that was set aside, or of which a part was discarded
	diskAheadOf     logfile.Name // log that has lost writes that the disk can have: see plan.Facts.Tainted
}

// reset forgets the last recovery, after the disk was opened.
func (o *ownLogs) reset() {
	o.endsPublished = false
	o.recovered.Store(false)
	o.damage, o.damageErr = nil, nil // after a resync the damaged logs are not needed
}

// recoverLog finds the real end of this node's logs after a restart. publishEnds
// publishes it.
func (o *ownLogs) recoverLog(ctx context.Context, a plan.Recover) (func(), error) {
	eng := o.Engine()
	end, torn, err := eng.RecoverKnown(ctx, a.Known, a.Force)
	if err != nil {
		return func() { o.setDamage(err, a.Force) }, err
	}
	if a.Force {
		if err := o.versions.deleteAfter(end.Log); err != nil {
			return nil, err
		}
	}
	if torn > 0 && !a.Force {
		o.Log.Warn("cut the unfinished end off the log of this node; no FLUSH or FUA had confirmed it", logkey.Pos, end.String(), "bytes", torn)
	}
	chain := o.Chain()
	for _, l := range o.passed() {
		chain.MarkComplete(l)
	}
	return o.setRecovered, o.Sync()
}

// publishEnds publishes the lengths of this node's logs after a recovery, once all members have sent their links.
// Earlier it would replace links of peers that show that this machine had longer logs before it was restored
// (noticeLostLog).
func (o *ownLogs) publishEnds() {
	if !o.recovered.Load() || o.endsPublished || o.Engine() == nil || !o.Confirmed(o.Links()) {
		return
	}
	var err error
	for _, l := range o.passed() {
		err = errors.Join(err, o.versions.publishLength(l))
	}
	if err = errors.Join(err, o.Sync()); err != nil {
		o.Log.Error("cannot publish the lengths of the logs of this node", logkey.Err, err)
		return
	}
	o.endsPublished = true
}

// publishClosedEnd finds and publishes the end of the newest own log while the disk cannot be opened. Another member
// can then fetch everything that was written, and be promoted without losing a write. Damage before the published
// length is left to recoverLog, which needs the disk.
func (o *ownLogs) publishClosedEnd(ctx context.Context) error {
	s := o.Links()
	chain := o.Chain()
	newest := history.Read(s, o.Res).Newest(o.Node)
	if chain == nil || newest.Log.IsZero() || !o.Confirmed(s) {
		return nil
	}
	if size, err := chain.Size(newest.Log); err != nil || size <= newest.Offset {
		return nil // recoverLog reports what is missing
	}
	size, err := chain.Rewrite(newest.Log, newest.Offset) // a sync may have failed before the crash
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
	o.Log.Info("the disk cannot be opened: other members can fetch the end of the log of this node",
		logkey.Pos, logfile.Position{Log: newest.Log, Offset: r.Offset()}.String())
	return errors.Join(o.versions.publish(newest.Log, r.Offset()), o.Sync())
}

// setDamage stores why this node's logs cannot be recovered.
func (o *ownLogs) setDamage(err error, forced bool) {
	var d *device.DamageError
	o.damage, o.damageErr = nil, nil
	if errors.As(err, &d) {
		o.damage, o.damageErr = &plan.Damage{At: d.At, Lost: d.Lost, Reason: d.Err.Error(), Forced: forced}, d.Err
	} else if forced {
		o.damage = &plan.Damage{Reason: err.Error(), Forced: true}
	}
}

// lastDiscarded returns the highest number of a log that a recovery has set aside, or of which it has discarded a part
// that the disk can have; 0: none.
func (o *ownLogs) lastDiscarded() (seq int) {
	list, err := o.FS.ReadDir(o.Dir())
	if err != nil {
		o.Log.Error("cannot list logfiles", logkey.Path, o.Dir(), logkey.Err, err)
	}
	for _, e := range list {
		if name, ok := logfile.ParseSetAside(e.Name()); ok {
			seq = max(seq, name.Seq)
		}
	}
	return seq
}

// hasDiscardedTail reports whether the disk can have writes that the log lost when its damage was discarded.
func (o *ownLogs) hasDiscardedTail(log logfile.Name) bool {
	list, _ := o.FS.ReadDir(o.Dir()) // lastDiscarded reports the error
	return slices.ContainsFunc(list, func(e fs.DirEntry) bool {
		name, ok := logfile.ParseSetAside(e.Name())
		return ok && name == log
	})
}

func (o *ownLogs) setRecovered() {
	o.damage, o.damageErr = nil, nil
	o.maxDiscardedSeq, o.diskAheadOf = o.lastDiscarded(), logfile.Name{}
	if cur := o.Engine().Status().Current; o.hasDiscardedTail(cur) {
		o.diskAheadOf = cur
	}
	o.endsPublished = false
	o.recovered.Store(true)
}

// passed returns the logs of this node that the engine has passed since the replay position, ascending.
func (o *ownLogs) passed() (own []logfile.Name) {
	chain, eng := o.Storage()
	st := eng.Status()
	for log := st.Current; !log.IsZero() && log.Seq >= st.Applied.Log.Seq; {
		if _, here := chain.Look(log); here && log.Host == o.Node {
			own = append(own, log)
		}
		r, _ := o.versions.lineage.Record(log)
		log = r.Prev.Log
	}
	slices.Reverse(own)
	return own
}

// endKnown returns false while this node has not found and published the real end of its own logs since it started:
// its version links can be too short.
func (o *ownLogs) endKnown(s *symlinktree.Snapshot) bool {
	in := plan.ReadIntent(s, o.Res, o.Node)
	return (o.recovered.Load() && o.endsPublished) ||
		(in.Pos.Origin != o.Node && history.Read(s, o.Res).Newest(o.Node).Log.Seq <= in.Pos.Seq)
}

// allPublished reports whether this node's logs end where the version links say. That is all that a node without its disk
// can tell, because it cannot recover them.
func (o *ownLogs) allPublished(s *symlinktree.Snapshot, f plan.Facts) bool {
	newest := history.Read(s, o.Res).Newest(o.Node)
	l, exists := f.FindLog(newest.Log)
	linksTrusted := planning.PeersOf(&f).Heard && !f.Unconfirmed
	lengthPublished := exists && l.Size == newest.Offset
	if f.Mode != plan.ModeDetached || !linksTrusted || !lengthPublished {
		return false
	}
	return !slices.ContainsFunc(f.Logs, func(l plan.LogFact) bool { return l.Name.Host == o.Node && l.Name.Seq > newest.Log.Seq })
}
