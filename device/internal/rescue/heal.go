package rescue

import (
	"bytes"
	"context"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/report"
	"mars/internal/format/extent"
	"mars/internal/format/replicaread"
	"mars/internal/sys/wait"
	"mars/logfile"
)

const (
	maxRanges      = 1 << 14 // in toHeal and in sound; a range that is left out comes again with its next read
	reportInterval = 10 * time.Second
	lagLifetime    = 10 * time.Minute // of the lagIndex after its last use
)

// noteRescue counts a read that a replica has answered, and orders the healing of its blocks. own is the error of the
// disk; nil if that was not asked.
func (r *Reader) noteRescue(span extent.Range, own error) {
	r.rep.Counters.ReplicaReads.Add(1)
	defer wait.TrySend(r.rescued)
	if r.rep.Failure() != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.toHeal) < maxRanges {
		r.toHeal.Add(extent.Between(span.Off&^(blockSize-1), min((span.End()+blockSize-1)&^(blockSize-1), r.cfg.Layout().Size())))
	}
	if own != nil && time.Since(r.reported) > reportInterval {
		r.reported = time.Now()
		r.rep.NoteFault(own)
		r.rep.Log.Error("a replica has answered a read that the disk could not; check the disk", "error", own)
		r.rep.Notify()
	}
}

// Run heals the blocks that replicas have supplied, until the context of New ends.
func (r *Reader) Run() {
	var unused <-chan time.Time
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-unused:
			r.lag.free()
		case <-r.rescued:
			r.healAll()
			unused = time.After(lagLifetime)
		}
	}
}

func (r *Reader) healAll() {
	r.mu.Lock()
	list := r.toHeal
	r.toHeal = nil
	r.mu.Unlock()
	for span := range list.Pieces(replicaread.MaxRead) {
		// A disk that has failed as a whole would turn each read into a write, and fill the log.
		if r.ctx.Err() != nil || r.rep.Failure() != nil || disk.Truncated(r.cfg.Disk) != nil || disk.Probe(r.cfg.Disk) != nil {
			return
		}
		if err := r.heal(span); err != nil && r.ctx.Err() == nil {
			r.rep.Log.Warn("cannot rewrite bad blocks; their next read tries it again", "offset", span.Off, "error", err)
		}
	}
}

// heal rewrites those blocks of a range that this node cannot read, or has wrong.
func (r *Reader) heal(span extent.Range) error {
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
	for _, bad := range list {
		if err := r.cfg.Rewrite(r.ctx, bad.Off, bad.Len, read); err != nil {
			return err
		}
		r.rep.Counters.HealedBytes.Add(bad.Len)
		r.rep.Log.Warn("bad blocks were rewritten with the data of a replica", "offset", bad.Off, "bytes", bad.Len)
		r.rep.Event(report.EventHealed, r.cfg.Index.End(), nil)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if right != nil && r.findings == found && len(r.sound) < maxRanges {
		r.sound.Add(span)
	}
	return nil
}

// badBlocks returns the blocks of a range that cannot be read, or differ from right unless that is nil.
func (r *Reader) badBlocks(span extent.Range, right []byte) (bad extent.Ranges, err error) {
	buf := make([]byte, blockSize)
	for block := range (extent.Ranges{span}).Pieces(blockSize) {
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
