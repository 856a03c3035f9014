package readrepair

import (
	"bytes"
	"context"
	"errors"
	"time"

	"mars/device/internal/disk"
	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
)

const (
	maxRanges      = 1 << 14 // in toRepair and in the intactRanges; a range that is left out comes again with its next read
	reportInterval = 10 * time.Second
	lagLifetime    = 10 * time.Minute // of the lagIndex after its last use
)

// noteReadRepair counts a read that a replica has answered, and queues its blocks for repair. own is the error of the
// disk; nil if the disk was not read.
func (r *Reader) noteReadRepair(span extent.Range, own error) {
	r.rep.Counters.ReplicaReads.Add(1)
	defer wait.TrySend(r.repaired)
	if r.rep.Failure() != nil {
		return
	}
	r.noteFault(own)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.toRepair) < maxRanges {
		r.toRepair.Add(r.cfg.Writer.Blocks(span))
	}
}

// noteFault reports an error of the disk that no reader gets. own may be nil.
func (r *Reader) noteFault(own error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ofDisk := own != nil && !errors.As(own, new(*badblocks.Error))
	if ofDisk && time.Since(r.reported) > reportInterval {
		r.reported = time.Now()
		r.rep.NoteFault(own)
		r.rep.Log.Error("a replica has answered a read that the disk could not; check the disk", "error", own)
		r.rep.Notify()
	}
}

// Run repairs the blocks that replicas have supplied, until the context of New ends.
func (r *Reader) Run() {
	var unused <-chan time.Time
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-unused:
			r.lag.free()
		case <-r.repaired:
			r.repairAll()
			unused = time.After(lagLifetime)
		}
	}
}

func (r *Reader) repairAll() {
	r.mu.Lock()
	list := r.toRepair
	r.toRepair = nil
	r.mu.Unlock()
	for span := range list.Pieces(blockquery.MaxRead) {
		// A disk that has failed as a whole would turn each read into a write, and fill the log.
		if r.ctx.Err() != nil || r.rep.Failure() != nil || r.cfg.Disk.Truncated() != nil || r.cfg.Disk.Probe() != nil {
			return
		}
		if err := r.repair(span); err != nil && r.ctx.Err() == nil {
			r.rep.Log.Warn("cannot rewrite bad blocks; their next read tries it again", "offset", span.Off, "error", err)
		}
	}
}

// repair rewrites those blocks of a range that this node cannot read. It leaves the blocks that a scrub has found wrong
// to the repair of that scrub, because only that repair can be undone.
func (r *Reader) repair(span extent.Range) error {
	r.repairBlocks(span)
	read := func(ctx context.Context, p []byte, off int64, _ logfile.Position) error {
		ctx, cancel := context.WithTimeout(ctx, r.cfg.DiskDeadline)
		defer cancel()
		return r.readReplicas(ctx, p, off)
	}
	found := r.cfg.Replicas.Defects()
	var right []byte
	if suspect, _ := r.Doubts(span); suspect {
		right = make([]byte, span.Len)
		if err := read(r.ctx, right, span.Off, logfile.Position{}); err != nil {
			return err
		}
	}
	list, err := r.badBlocks(span, right)
	if err != nil {
		return err
	}
	var spared extent.Ranges
	if found != nil {
		spared = list.Intersect(found.Suspect)
	}
	for _, bad := range list.Subtract(spared) {
		if err := r.cfg.Rewrite(r.ctx, bad.Off, bad.Len, read); err != nil {
			return err
		}
		r.rep.Repaired(bad.Off, bad.Len, r.cfg.Index.End())
	}
	if right != nil && found != nil {
		// Other logged parts say nothing about the disk, and a crash can lose their records.
		logged := rangesOf(r.cfg.Index.Lookup(nil, span.Off, span.End()))
		r.noteSound(found, extent.Ranges{span}.Subtract(logged.Subtract(list)).Subtract(spared))
	}
	return nil
}

// badBlocks returns the blocks of a range that cannot be read, or differ from right unless that is nil.
func (r *Reader) badBlocks(span extent.Range, right []byte) (bad extent.Ranges, err error) {
	buf := make([]byte, disk.BlockSize)
	for block := range (extent.Ranges{span}).Pieces(disk.BlockSize) {
		own := buf[:block.Len]
		unreadable := r.cfg.ReadOwn(own, block.Off) != nil
		if unreadable || (right != nil && !bytes.Equal(own, right[block.Off-span.Off:][:block.Len])) {
			bad.Add(block)
		}
		if r.ctx.Err() != nil {
			return nil, context.Cause(r.ctx)
		}
	}
	return bad, r.rep.FailureErr()
}
