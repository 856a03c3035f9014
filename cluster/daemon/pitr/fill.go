package pitr

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/model/job"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

var errOtherFill = errors.New("another command has taken the copy over, or has deleted the resource")

// fill carries out job.Fill: it gives each volume of this primary the content of the volume of that name in a
// snapshot of another resource, or in the feed of a restore. It writes only what differs, so a repetition continues an
// interrupted copy.
func (p *Controller) fill(ctx context.Context, token string, report func(string)) (result job.Filled, err error) {
	f := filler{Controller: p, token: token, report: report}
	begin := time.Now()
	err = p.rewinder.await(ctx, func() (bool, error) { // the job can arrive before the link that requests the fill
		if err := f.checkOrder(); err == nil || time.Since(begin) > p.cfg.Timeout {
			return true, err
		}
		return false, nil
	})
	if err != nil {
		return result, err
	}
	eng, err := p.rewinder.begin(ctx, report) // the copy of an earlier command ends first
	if err != nil {
		return result, err
	}
	f.to = newApplier(eng, func(int64) {})
	if err = f.copyVolumes(ctx); err == nil {
		result.BadBlocks = f.badBlocks
		result.End, err = p.awaitWriteBack(ctx, eng)
	}
	p.rewinder.finish()
	if err != nil {
		return result, err
	}
	return result, awaitConfirmed(ctx, eng, "the copy")
}

// skipCopy interrupts the timeline of a resource that has become an incomplete clone. A partial copy is not a recovery
// point.
func (p *Controller) skipCopy() error {
	if _, incomplete := schema.CloneOf(p.r.Tree, p.r.Res); !incomplete {
		return nil
	}
	return p.store.Interrupt(timeline.HoleFullSync)
}

// filler is one run of fill.
type filler struct {
	*Controller
	token     string
	report    func(string)
	from      *snapshot.Snapshot
	read      readFunc // of from
	to        *applier
	badBlocks extent.Ranges // of the clone

	meter       wording.ProgressMeter
	done, total int64 // bytes
	reported    time.Time
}

// checkOrder returns an error unless this run may write.
func (f *filler) checkOrder() error {
	if order, _ := schema.CloneOf(f.r.Tree, f.r.Res); order.Token != f.token {
		return errOtherFill
	}
	return nil
}

func (f *filler) copyVolumes(ctx context.Context) error {
	order, _ := schema.CloneOf(f.r.Tree, f.r.Res)
	if order.IsRestore() {
		return f.receiveVolumes(ctx)
	}
	source := f.cfg.Other(symlinktree.Resource(order.Source))
	if source == nil {
		if err := f.checkOrder(); err != nil {
			return err
		}
		return fmt.Errorf("the disk of %s is not open", order.Source)
	}
	eng, err := source.engine()
	if err != nil {
		return err
	}
	snap, err := source.userSnapshot(order.Snapshot)
	if err != nil {
		return err
	}
	f.from = snap
	f.read = source.readerOf(ctx, f.from)
	if err := f.skipCopy(); err != nil {
		return err
	}
	from, to := eng.Layout().Cut(snap.Size()), f.to.eng.Layout()
	for _, v := range from.Volumes() {
		f.total += v.Size
		if to.SizeOf(v.Name) < v.Size {
			return fmt.Errorf("%s is missing, or has fewer than %d bytes", volume.DeviceName(f.r.Res, v.Name), v.Size)
		}
	}
	for src := range from.Pieces(0, from.Size()) {
		if src.Hole {
			continue
		}
		for dst := range to.PiecesOf(src.Volume, src.Off, src.Len) {
			if err := f.copyRange(ctx, src.Addr+dst.Off-src.Off, dst.Addr, dst.Len); err != nil {
				return err
			}
		}
	}
	if source.r.Engine() != eng || len(eng.Layout().Cut(snap.Size()).Volumes()) != len(to.Volumes()) { // a hole reads as zeroes
		return fmt.Errorf("the volumes of %s have changed meanwhile", order.Source)
	}
	return nil
}

// copyRange copies from an address of the snapshot to one of the clone. It does not read what is known to be zero.
func (f *filler) copyRange(ctx context.Context, from, to, length int64) error {
	shortest := int64(blockSize) // read; it grows while the holes are short
	for end := from + length; from < end; {
		n, zero, err := f.from.Extent(from, end)
		if err != nil {
			return err
		}
		if zero {
			if n > shortWindowHole {
				shortest = blockSize
			}
			if err = f.advance(ctx, n); err == nil {
				err = f.to.zero(ctx, to, to+n)
			}
		} else {
			n, shortest = min(max(n, shortest), end-from), min(2*shortest, pieceSize)
			err = f.copyData(ctx, from, to, n)
		}
		if err != nil {
			return err
		}
		from, to = from+n, to+n
	}
	return nil
}

func (f *filler) copyData(ctx context.Context, from, to, length int64) error {
	for off := int64(0); off < length; off += pieceSize {
		data := f.to.want[:min(pieceSize, length-off)]
		if err := f.readAroundLoss(data, from+off, to+off); err != nil {
			return err
		}
		if err := f.advance(ctx, int64(len(data))); err != nil {
			return err
		}
		if err := f.to.write(data, to+off); err != nil {
			return err
		}
	}
	return nil
}

// advance counts the bytes that are written next. It returns an error if they must not be written.
func (f *filler) advance(ctx context.Context, bytes int64) error {
	if now := time.Now(); now.Sub(f.reported) >= f.cfg.Poll {
		f.reported = now
		f.report(f.meter.Text(now, f.done, f.total))
		f.r.Wake() // the worker rotates the log
	}
	f.done += bytes
	return f.awaitRoom(ctx)
}

// awaitRoom returns when the log can take more data. The worker deletes the logs that all members have replayed.
func (f *filler) awaitRoom(ctx context.Context) error {
	for ; ; wait.Sleep(ctx, f.cfg.Poll/minPause) {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		switch err := f.checkOrder(); {
		case err != nil:
			return err
		case bypassesLog(f.to.eng.Status()):
			return fmt.Errorf("the copy would not reach the other replicas: %w", device.ErrDirect)
		case !schema.Primary.Of(f.r.Res).Is(f.r.Tree, f.r.Node):
			return errNotPrimary
		case !f.cfg.LogsShort():
			return nil
		}
		f.report("the copy waits for space for logs on " + f.r.Node)
		f.r.Wake()
	}
}
