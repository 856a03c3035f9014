package replay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"mars/device/internal/report"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// DamageError: a log of this node has a defect, and records after it may have been acknowledged. Nothing has been changed.
// Recovery with force ends the log at At.
type DamageError struct {
	Resource string
	At       logfile.Position // the last intact record ends here
	Lost     int64            // bytes of this node's logs after At that force discards, as far as known
	Later    int              // this node's logs after At.Log that have data
	Err      error            // what is wrong: a *logfile.CorruptError, a *logfile.TornError, another log, or something missing
}

func (e *DamageError) Error() string {
	later := ""
	if e.Later > 0 {
		later = fmt.Sprintf(", %d later logs included", e.Later)
	}
	return fmt.Sprintf("own log of %s is damaged at %v: %v; %d bytes after it may have been acknowledged (%d bytes of log%s): "+
		"if another member has them, make it primary; to discard them, force this one", e.Resource, e.At, e.Err, e.Lost, e.Lost, later)
}

func (e *DamageError) Unwrap() error { return e.Err }

// errLogMissing: a log that was durable is missing, or a part of it is.
var errLogMissing = fmt.Errorf("log bytes are missing: %w", fs.ErrNotExist)

// ErrTornTail is the result of a recovery with CutNothing that has found a torn tail, or another end that it cannot pass
// before all lengths are known.
var ErrTornTail = errors.New("the end of the log can be incomplete")

// Cut says what a recovery may cut off the logs.
type Cut int

// The values of Cut.
const (
	CutNothing  Cut = iota
	CutTornTail     // what is unreadable after the known lengths
	CutDamage       // everything from the first defect on
)

// Recover indexes this node's logs from the end of the index on, and returns the length of the torn tail that it has
// cut off; see device.Engine.RecoverKnown. Config.Allowed is false meanwhile.
func (r *Replayer) Recover(ctx context.Context, known []logfile.Position, cut Cut) (torn int64, err error) {
	r.Turn.Lock()
	defer r.Turn.Unlock()
	r.closeReader()
	defer r.closeReader()
	r.chain.Tail().Clear() // recovery judges the files
	return (&recovery{Replayer: r, known: known, force: cut == CutDamage, keepsTail: cut == CutNothing}).run(ctx)
}

// recovery is one run of Recover.
type recovery struct {
	*Replayer
	known     []logfile.Position
	force     bool
	keepsTail bool

	repaired logfile.Position // of the last record that another member has supplied
}

// confirmedLength is the known length of a log, -1 if there is none.
func (r *recovery) confirmedLength(log logfile.Name) int64 {
	for _, k := range r.known {
		if k.Log == log {
			return k.Offset
		}
	}
	return -1
}

// newestKnown is the newest log whose length is known.
func (r *recovery) newestKnown() (last logfile.Name) {
	for _, k := range r.known {
		if k.Log.Seq >= last.Seq {
			last = k.Log
		}
	}
	return last
}

// run indexes all own logs from the replay position on.
func (r *recovery) run(ctx context.Context) (torn int64, err error) {
	if err := r.chain.CutExcess(); err != nil {
		return 0, err
	}
	if err := r.chain.CutFill(r.cfg.Host); err != nil {
		return 0, err
	}
	if err := r.chain.RemoveUnnamed(r.cfg.Host); err != nil {
		r.rep.Log.Warn("cannot remove the unfinished log that a crash has left", "error", err)
	}
	for {
		cut, ended, err := r.readLog(ctx)
		torn += cut
		if err != nil {
			return torn, err
		}
		end := r.idx.End()
		r.chain.MarkComplete(end.Log)
		if ended {
			return torn, r.setAside(end.Log)
		}
		next, err := r.nextLog(end.Log)
		if err != nil {
			return torn, err
		}
		if next.IsZero() {
			return torn, nil
		}
		if r.keepsTail && r.hasUnknownStart(next) {
			return torn, fmt.Errorf("%w: %v does not tell where %v ends", ErrTornTail, next, end.Log)
		}
		if err := r.cfg.Lineage.Continue(end, next); err != nil {
			if r.force {
				return torn, r.setAside(end.Log)
			}
			return torn, r.damageError(end, err)
		}
		r.closeReader()
		r.openMemtable(&extent.Log{Name: next})
	}
}

// hasUnknownStart reports whether neither a link nor its first record tells where a log continues the present one, as
// after a request for a rotation. A member can still prove to have more of the present log, and recovery cannot go back.
func (r *recovery) hasUnknownStart(next logfile.Name) bool {
	return next.Seq > r.newestKnown().Seq && lineage.ReadFirst(r.chain, next).Record.ID == 0
}

// nextLog is the log that follows name, zero if there is none. A log with a known length counts even if its file is
// missing, which is damage.
func (r *recovery) nextLog(name logfile.Name) (logfile.Name, error) {
	for i, k := range r.known {
		if k.Log != name || i+1 == len(r.known) {
			continue
		}
		return r.known[i+1].Log, nil // if its file is missing, readLog finds out
	}
	next, err := r.cfg.Logs.Successor(r.idx, r.cfg.Host, name)
	if err == nil && next.IsZero() {
		for _, k := range r.known {
			if k.Log.Seq > name.Seq && k.Offset > 0 {
				return k.Log, nil
			}
		}
	}
	return next, err
}

// damageError describes a defect at pos, and what follows it.
func (r *recovery) damageError(pos logfile.Position, cause error) error {
	d := &DamageError{Resource: r.rep.Resource, At: pos, Err: cause}
	lengths := map[logfile.Name]int64{pos.Log: 0}
	for _, k := range r.known {
		if k.Log.Seq >= pos.Log.Seq {
			lengths[k.Log] = k.Offset
		}
	}
	if list, err := r.chain.List(); err == nil {
		for _, f := range list {
			laterOwn := f.Name.Host == r.cfg.Host && f.Name.Seq > pos.Log.Seq
			if f.Name == pos.Log || laterOwn {
				lengths[f.Name] = max(lengths[f.Name], f.Size)
			}
		}
	}
	for log, n := range lengths {
		if log == pos.Log {
			n -= pos.Offset
		} else if n > 0 {
			d.Later++
		}
		d.Lost += max(n, 0)
	}
	return d
}

// setAside renames this node's logs after name: they continue a part that has been discarded. An administrator can still
// read them.
func (r *recovery) setAside(name logfile.Name) error {
	list, err := r.chain.List()
	if err != nil {
		return err
	}
	for _, f := range list {
		if f.Name.Seq <= name.Seq || f.Name.Host != r.cfg.Host {
			continue
		}
		path, err := r.chain.SetAside(f.Name)
		if err != nil {
			return err
		}
		r.rep.Log.Warn("a log after the discarded part was renamed; remove it when it is not needed any more, unless it is empty",
			"log", f.Name.String(), "path", path, "bytes", f.Size)
	}
	return nil
}

// options tells the reader up to which length a defect is damage and not a torn tail.
func (r *recovery) options(start logfile.Position, size int64) (opt logfile.ReaderOptions) {
	opt.Mode = r.cfg.Logs.Mode
	n, last := r.confirmedLength(start.Log), r.newestKnown()
	switch {
	case last.IsZero():
	case start.Log.Seq < last.Seq:
		opt.Durable, opt.DurableKnown = size, true // a log is complete before the next one gets its first byte
	case n >= 0:
		opt.Durable, opt.DurableKnown = max(n, start.Offset), true
	default:
		opt.Durable, opt.DurableKnown = 0, true
	}
	return opt
}

// rewriteEnd writes the end of a log again, from its known length on. A sync of it may have failed before the restart,
// and the kernel reports that only once. What has been published is durable.
func (r *recovery) rewriteEnd(log logfile.Name) error {
	if len(r.known) == 0 {
		return nil // no length is known
	}
	_, err := r.chain.Rewrite(log, r.confirmedLength(log))
	var lost *logfile.SyncError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case report.NoSpace(err) && !errors.As(err, &lost): // a copy-on-write file system needs space for this
		r.rep.Log.Warn("no space to write the end of the log again", "log", log.String(), "error", err)
		return nil
	}
	return err
}

// readLog indexes the current log up to its end, and cuts a torn tail off. ended: the log was ended before its
// damage, and no log may follow.
func (r *recovery) readLog(ctx context.Context) (cut int64, ended bool, err error) {
	start := r.idx.End()
	if err := r.rewriteEnd(start.Log); err != nil {
		return 0, false, err
	}
	size, err := r.chain.SyncRaw(start.Log)
	gone := errors.Is(err, fs.ErrNotExist)
	shortened := err == nil && size < start.Offset
	if gone || shortened {
		if gone && start.Offset == 0 && r.confirmedLength(start.Log) <= 0 {
			return 0, false, nil // the log was never created
		}
		if n := r.confirmedLength(start.Log); gone && n >= 0 && n <= start.Offset && r.wb.Repaired() {
			r.rep.Log.Warn("own log was removed; the disk has all of it", "log", start.Log.String(), "bytes", n)
			return 0, false, nil
		}
		return 0, true, r.restoreLength(start, max(size, 0))
	}
	if err != nil {
		return 0, false, err
	}
	opt := r.options(start, size)
	for err == nil {
		n := r.PortionSize()
		if err = r.idx.Reserve(ctx, n, r.wb.HurryOrFail); err != nil {
			return 0, false, err
		}
		err = r.ingestWithRepair(ctx, size, opt)
		r.idx.Release(n)
	}
	pos := r.idx.End()
	var tail *logfile.TornError
	var bad *logfile.CorruptError
	var refused *lineage.RefusedError
	switch {
	case errors.Is(err, io.EOF):
		if pos.Offset >= r.confirmedLength(pos.Log) {
			if !r.wb.Repaired() {
				return 0, r.force, r.cutDirtyZone(pos, r.force)
			}
			return 0, false, nil
		}
		ended = true
		err = fmt.Errorf("%w: %v has %d bytes, %d of it were durable once", errLogMissing, pos.Log, pos.Offset, r.confirmedLength(pos.Log))
	case errors.As(err, &tail):
		// The next log gets its first byte after this one has been synced.
		if ended, uerr := r.cfg.Logs.LaterBytes(r.cfg.Host, pos.Log); uerr != nil {
			return 0, false, uerr
		} else if ended {
			return r.cutLog(pos, size, fmt.Errorf("%w; later logs have data, so this one was complete once", err), true)
		}
	case errors.As(err, &bad), errors.As(err, &refused), r.isBadSector(pos, err):
		ended = true
	default:
		return 0, false, err
	}
	return r.cutLog(pos, size, err, ended)
}

// cutLog cuts the log after its last intact record. damaged: records after that may have been acknowledged, so it needs
// force.
func (r *recovery) cutLog(pos logfile.Position, size int64, cause error, damaged bool) (cut int64, ended bool, err error) {
	if damaged && !r.force {
		return 0, false, r.damageError(pos, cause)
	}
	if r.keepsTail {
		return 0, false, fmt.Errorf("%w: %w", ErrTornTail, cause)
	}
	if !r.wb.Repaired() {
		if merr := r.cutDirtyZone(pos, r.force); merr != nil {
			return 0, false, fmt.Errorf("%w: %w", merr, cause)
		}
	}
	lost := r.damageError(pos, cause)
	if damaged {
		// Before the cut: after a crash in between, later logs must not follow a log that was cut.
		if err := r.setAside(pos.Log); err != nil {
			return 0, false, err
		}
	}
	if size > pos.Offset {
		if err := r.chain.Truncate(pos.Log, pos.Offset); err != nil {
			return 0, false, err
		}
	}
	if damaged {
		r.rep.Log.Error("forced: the log was ended before its damage; the rest is discarded", "position", pos.String(), "reason", lost)
	} else {
		r.rep.Log.Warn("the log was cut after its last intact record", logkey.Because, "a crash has left its end incomplete",
			"position", pos.String(), "bytes", size-pos.Offset, "reason", cause)
	}
	r.rep.Event(report.EventTornTail, pos, cause)
	return size - pos.Offset, damaged, nil
}

// restoreLength handles a log that is missing, or shorter than the replay position. The disk keeps the data of the
// missing part. With force the file gets that length again, as a sparse file. No reader accepts the hole in it, but
// positions in the log stay valid.
func (r *recovery) restoreLength(start logfile.Position, size int64) error {
	cause := fmt.Errorf("%w: %v has %d bytes, the disk has its data up to %d, %d of it were durable once",
		errLogMissing, start.Log, size, start.Offset, max(start.Offset, r.confirmedLength(start.Log)))
	if !r.force {
		return r.damageError(start, cause)
	}
	if !r.wb.Repaired() {
		if err := r.cutDirtyZone(start, true); err != nil {
			return err
		}
	}
	r.rep.Log.Error("forced: the rest of the log is discarded", "position", start.String(), "reason", cause)
	if err := r.setAside(start.Log); err != nil { // before the rest, as in cutLog
		return err
	}
	if err := r.chain.Restore(start.Log, start.Offset); err != nil {
		return err
	}
	r.rep.Event(report.EventTornTail, start, cause)
	return nil
}

// cutDirtyZone handles a log that ends inside the dirty zone: the disk may have parts of records that are not in the
// log. With force the dirty zone ends with the log from now on.
func (r *Replayer) cutDirtyZone(pos logfile.Position, force bool) error {
	dirtyEnd := r.wb.DirtyZoneEnd()
	if !force {
		return fmt.Errorf("log ends at %v, but the disk may have parts of it up to %d: "+
			"fetch it from a peer, or force and check the data", pos, dirtyEnd)
	}
	if err := r.cfg.Writer.AbandonZone(); err != nil {
		return err
	}
	if err := r.chain.NoteGivenUp(pos.Log); err != nil {
		return err
	}
	r.rep.Log.Error("forced: the disk may have incomplete writes; check the data. An empty given-up-log file notes "+
		"it until this disk has had a full resync: leave it there", "position", pos.String(), "dirty_end", dirtyEnd)
	r.wb.CutDirtyZone(pos.Offset)
	return nil
}
