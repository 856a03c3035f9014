package scrubsums

import (
	"context"
	"iter"

	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

// Cluster is what a Store needs of the other members. Its methods can be called concurrently.
type Cluster interface {
	// Replace reports the chunk at an offset as changed, and fills p from one member after the other until isRight returns
	// true. It returns whether that has happened, and blocks for a limited time.
	Replace(ctx context.Context, p []byte, off int64, isRight func() bool) bool
	// Overrule reports whether the administrator has told a resync to copy the chunk as it is. It does not block.
	Overrule(chunk extent.Range) bool
	// MayJudge reports whether the digests of other members can apply to the present content of the disk. It does not block.
	MayJudge() bool
	// NoteEdit is told of a sign that another program has written the closed disk. It makes that durable before it returns.
	NoteEdit()
}

// Content is a device or a snapshot.
type Content interface {
	ReadAt(p []byte, off int64) error
	// Extent returns the first part of [off, end) that is either known to be zero or not.
	Extent(off, end int64) (length int64, zero bool, err error)
}

// CheckDevice returns the present content of the device as the source of a resync. A chunk that contradicts its digest
// comes from a member that has it right, or else stays as it is. A nil Store checks nothing.
func (l *Store) CheckDevice(ctx context.Context, device Content) Content {
	if l == nil {
		return device
	}
	return checked{Store: l, ctx: ctx, source: device, forSync: true, sharesDisk: func(extent.Range) bool { return true }}
}

// CheckSnapshot returns the content of a snapshot as the source of a clone or a backup, with the checks of CheckDevice.
// A read calls onWrong for each chunk that stays as it is, although it contradicts its digest.
func (l *Store) CheckSnapshot(ctx context.Context, snap *snapshot.Snapshot, onWrong func(chunk extent.Range)) Content {
	if l == nil {
		return snap
	}
	sharesDisk := func(chunk extent.Range) bool { return snapshot.SharesDisk(ctx, snap, chunk) }
	return checked{Store: l, ctx: ctx, source: snap, sharesDisk: sharesDisk, onWrong: onWrong}
}

// checked is a Content that compares its source with the scrub checksums.
type checked struct {
	*Store
	ctx        context.Context
	source     Content
	sharesDisk func(extent.Range) bool // the source has no content of its own there
	forSync    bool
	onWrong    func(chunk extent.Range) // nil for a resync
}

// digests yields those that hold for the chunks that a range touches. See nextDigest for onlyData.
func (c checked) digests(r extent.Range, onlyData bool) iter.Seq[digest] {
	return func(yield func(digest) bool) {
		for {
			d, found := c.nextDigest(r, onlyData)
			if !found || (c.holds(d) && !yield(d)) {
				return
			}
			r = extent.Between(d.End(), r.End())
		}
	}
}

func (c checked) ReadAt(p []byte, off int64) error {
	if err := c.source.ReadAt(p, off); err != nil {
		return err
	}
	read := extent.Range{Off: off, Len: int64(len(p))}
	for d := range c.digests(read, false) {
		common := extent.Between(max(off, d.Off), min(read.End(), d.End()))
		part := p[common.Off-off:][:common.Len]
		if !c.doubts(d, part, read.Len) {
			continue
		}
		if right := c.rightContent(d); right != nil {
			copy(part, right[common.Off-d.Off:])
		} else if c.ctx.Err() != nil {
			return context.Cause(c.ctx)
		}
	}
	return nil
}

// doubts reports whether a chunk needs a closer look, after a read of so many bytes has returned a part or all of it.
func (c checked) doubts(d digest, part []byte, read int64) bool {
	if int64(len(part)) < d.Len {
		return c.checks.needsWhole(d.Range, read)
	}
	return !d.matches(part)
}

// rightContent returns the chunk that matches a digest; nil if no copy has it, or if the digest does not apply.
func (c checked) rightContent(d digest) []byte {
	if !c.sharesDisk(d.Range) {
		return nil
	}
	chunk := make([]byte, d.Len)
	isRight := func() bool { return d.matches(chunk) }
	switch {
	case c.source.ReadAt(chunk, d.Off) != nil: // a lost sector must not cost the rest of its chunk
		return nil
	case isRight():
		c.checks.noteSound(d.Range)
		return chunk
	case !c.holds(d): // a client has written meanwhile
		return nil
	case c.forSync && c.cfg.Cluster.Overrule(d.Range):
		c.forget(d.Range)
		return nil
	}
	c.checks.noteWrong(d.Range)
	if !c.cfg.Cluster.Replace(c.ctx, chunk, d.Off, isRight) {
		if c.onWrong != nil {
			c.onWrong(d.Range)
		}
		return nil
	}
	return chunk
}

// Extent reports a hole as data where it has swallowed a chunk with data, so that the caller reads and checks that.
func (c checked) Extent(off, end int64) (length int64, zero bool, err error) {
	length, zero, err = c.source.Extent(off, end)
	if err != nil || !zero {
		return length, zero, err
	}
	for d := range c.digests(extent.Range{Off: off, Len: length}, true) {
		swallowed := d.Off >= off && d.End() <= off+length
		if !swallowed || !c.sharesDisk(d.Range) {
			continue
		}
		if d.Off > off {
			return d.Off - off, true, nil
		}
		return d.Len, false, nil
	}
	return length, true, nil
}
