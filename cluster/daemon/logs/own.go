package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// This file finds the real end of the logs that this node has written. After a crash they can be longer than their
// version links say, or end in a torn record. Until their end is published, no peer can know that it has all writes.

// Recovery finds and publishes the ends of the logs that this node has written.
type Recovery struct {
	*replica.Replica
	versions *Versions

	recovered       atomic.Bool // their real end is known; before, peers get only what was published
	provisional     bool        // a scan has found that end, so a member can still prove to have more
	tornSince       time.Time   // when a scan has left a torn tail; zero: it has not
	endsPublished   bool        // their lengths are in the tree
	damage          *plan.Damage
	damageErr       error        // after damage
	maxDiscardedSeq int          // highest number of a log that was set aside, or of which a part was discarded
	diskAheadOf     logfile.Name // log that has lost writes that the disk can have: see plan.Facts.Tainted
}

// NewRecovery returns the Recovery of a resource, which has not found any end yet.
func NewRecovery(r *replica.Replica, links *Versions) *Recovery {
	return &Recovery{Replica: r, versions: links}
}

// Recovered reports whether the real end of the logs is known. It can be called from any goroutine.
func (o *Recovery) Recovered() bool { return o.recovered.Load() }

// EndsPublished reports whether the tree has the lengths that the recovery has found.
func (o *Recovery) EndsPublished() bool { return o.endsPublished }

// Damage returns why the logs cannot be recovered; nil if nothing is known against it.
func (o *Recovery) Damage() *plan.Damage { return o.damage }

// DamageErr returns the error with which the recovery has met the damage.
func (o *Recovery) DamageErr() error { return o.damageErr }

// MaxDiscardedSeq returns what LastDiscarded was after the last recovery. It reads no directory.
func (o *Recovery) MaxDiscardedSeq() int { return o.maxDiscardedSeq }

// DiskAheadOf returns the log that has lost writes which the disk can still have; zero if there is none.
func (o *Recovery) DiskAheadOf() logfile.Name { return o.diskAheadOf }

// Reset forgets the last recovery.
func (o *Recovery) Reset() {
	o.endsPublished = false
	o.recovered.Store(false)
	o.provisional = false
	o.tornSince = time.Time{}
	o.damage, o.damageErr = nil, nil // after a resync the damaged logs are not needed
}

// maxTornWait is how long a torn tail lets the users of a block device wait for unreachable members.
const maxTornWait = 3 * time.Second

// Facts returns what the last scan has found.
func (o *Recovery) Facts() *plan.OwnLogFacts {
	torn := !o.tornSince.IsZero()
	return &plan.OwnLogFacts{Provisional: o.provisional, Torn: torn, TornForLong: torn && time.Since(o.tornSince) >= maxTornWait}
}

// ScanLogs is RecoverLog, except that it leaves a torn tail in the log. Then the end stays unknown.
func (o *Recovery) ScanLogs(ctx context.Context, a plan.ScanLogs) (func(), error) {
	torn, err := o.Engine().ScanLogs(ctx, a.Known)
	switch {
	case err != nil:
		return func() { o.setDamage(err, false) }, err
	case torn:
		return o.setTorn, nil
	}
	return o.setProvisional, o.completeLogs()
}

func (o *Recovery) setTorn() {
	o.Reset()
	o.tornSince = time.Now()
	time.AfterFunc(maxTornWait, o.Wake)
}

func (o *Recovery) setProvisional() {
	o.SetRecovered()
	o.provisional = true
}

// RecoverLog finds the real end of this node's logs after a restart. PublishEnds
// publishes it.
func (o *Recovery) RecoverLog(ctx context.Context, a plan.Recover) (func(), error) {
	eng := o.Engine()
	end, torn, err := eng.RecoverKnown(ctx, a.Known, a.Force)
	if err != nil {
		return func() { o.setDamage(err, a.Force) }, err
	}
	if a.Force {
		if err := o.versions.DeleteAfter(end.Log); err != nil {
			return nil, err
		}
	}
	if torn > 0 && !a.Force {
		o.Log.Warn("cut the unfinished end off the log of this node", logkey.Because, "no member is known to have it",
			logkey.Pos, end.String(), "bytes", torn)
	}
	return o.SetRecovered, o.completeLogs()
}

// completeLogs notes that the recovered logs do not grow any more.
func (o *Recovery) completeLogs() error {
	chain := o.Chain()
	for _, l := range o.passed() {
		chain.MarkComplete(l)
	}
	return o.Sync()
}

// PublishEnds publishes the lengths of this node's logs after a recovery, once all members have sent their links.
// Earlier it would replace links of peers that show that this machine had longer logs before it was restored
// (noticeLostLog).
func (o *Recovery) PublishEnds() {
	if !o.recovered.Load() || o.endsPublished || o.Engine() == nil || !o.Confirmed(o.Links()) {
		return
	}
	var err error
	for _, l := range o.passed() {
		err = errors.Join(err, o.versions.PublishLength(l))
	}
	if err = errors.Join(err, o.Sync()); err != nil {
		o.Log.Error("cannot publish the lengths of the logs of this node", logkey.Err, err)
		return
	}
	o.endsPublished = true
}

// PublishClosedEnd finds and publishes the end of the newest own log while the disk cannot be opened. Another member
// can then fetch everything that was written, and be promoted without losing a write. Damage before the published
// length is left to RecoverLog, which needs the disk.
func (o *Recovery) PublishClosedEnd(ctx context.Context) error {
	s := o.Links()
	chain := o.Chain()
	newest := history.Read(s, o.Res).Newest(o.Node)
	if chain == nil || newest.Log.IsZero() || !o.Confirmed(s) {
		return nil
	}
	if size, err := chain.Size(newest.Log); err != nil || size <= newest.Offset {
		return nil // RecoverLog reports what is missing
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
	return errors.Join(o.versions.Publish(newest.Log, r.Offset()), o.Sync())
}

// setDamage stores why this node's logs cannot be recovered.
func (o *Recovery) setDamage(err error, forced bool) {
	o.Reset()
	if d, ok := errors.AsType[*device.DamageError](err); ok {
		o.damage, o.damageErr = &plan.Damage{At: d.At, Lost: d.Lost, Reason: d.Err.Error(), Forced: forced}, d.Err
	} else if forced {
		o.damage = &plan.Damage{Reason: err.Error(), Forced: true}
	}
}

// LastDiscarded returns the highest number of a log that a recovery has set aside, or of which it has discarded a part
// that the disk can have; 0: none.
func (o *Recovery) LastDiscarded() (seq int) {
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

// HasDiscardedTail reports whether the disk can have writes that the log lost when its damage was discarded.
func (o *Recovery) HasDiscardedTail(log logfile.Name) bool {
	list, _ := o.FS.ReadDir(o.Dir()) // LastDiscarded reports the error
	return slices.ContainsFunc(list, func(e fs.DirEntry) bool {
		name, ok := logfile.ParseSetAside(e.Name())
		return ok && name == log
	})
}

// SetRecovered notes that the end of the logs is known, after a recovery or the start of a new log.
func (o *Recovery) SetRecovered() {
	o.damage, o.damageErr = nil, nil
	o.maxDiscardedSeq, o.diskAheadOf = o.LastDiscarded(), logfile.Name{}
	if cur := o.Engine().Status().Current; o.HasDiscardedTail(cur) {
		o.diskAheadOf = cur
	}
	o.endsPublished = false
	o.provisional = false
	o.tornSince = time.Time{}
	o.recovered.Store(true)
}

// passed returns the logs of this node that the engine has passed since the replay position, ascending.
func (o *Recovery) passed() (own []logfile.Name) {
	chain, eng := o.Storage()
	st := eng.Status()
	for log := st.Current; !log.IsZero() && log.Seq >= st.Applied.Log.Seq; {
		if _, here := chain.Look(log); here && log.Host == o.Node {
			own = append(own, log)
		}
		r, _ := o.versions.Lineage.Record(log)
		log = r.Prev.Log
	}
	slices.Reverse(own)
	return own
}

// EndKnown returns false while this node has not found and published the real end of its own logs since it started:
// its version links can be too short.
func (o *Recovery) EndKnown(s *symlinktree.Snapshot) bool {
	in := plan.ReadMemberState(s, o.Res, o.Node)
	return (o.recovered.Load() && o.endsPublished) ||
		(in.Pos.Origin != o.Node && history.Read(s, o.Res).Newest(o.Node).Log.Seq <= in.Pos.Seq)
}

// AllPublished reports whether this node's logs end where the version links say. That is all that a node without its
// disk can tell, because it cannot recover them.
func (o *Recovery) AllPublished(s *symlinktree.Snapshot, f plan.Facts) bool {
	newest := history.Read(s, o.Res).Newest(o.Node)
	l, exists := f.FindLog(newest.Log)
	linksTrusted := plan.PeersOf(&f).Heard && !f.Unconfirmed
	lengthPublished := exists && l.Size == newest.Offset
	if f.Mode != plan.ModeDetached || !linksTrusted || !lengthPublished {
		return false
	}
	return !slices.ContainsFunc(f.Logs, func(l plan.LogFact) bool { return l.Name.Host == o.Node && l.Name.Seq > newest.Log.Seq })
}
