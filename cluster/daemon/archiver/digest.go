package archiver

import (
	"context"
	"hash/crc32"
	"math/bits"
	"sort"

	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

// The writer key cannot decrypt, so marsd cannot compare the data in a target with a disk. It keeps digests of what it has
// stored instead. The digest of a region is the XOR of the hashes of its blocks, so an image updates it from its changes.

// digests has a sum for each region of a layout. The sum of zeroes is 0.
type digests struct {
	Layout volume.Layout
	Sums   []uint64
}

const (
	digestBlock = 4096
	digestRead  = 1 << 20 // bytes of one read, and of the smallest region
	maxRegions  = 256     // of a layout, besides one for each border between its segments
)

// regionsOf divides the volumes of a layout. Each region lies within one region of a later layout, or in a hole of that.
func regionsOf(l volume.Layout) (list []extent.Range) {
	width := max(digestRead, int64(1)<<bits.Len64(uint64(max(0, l.Size()-1)/maxRegions)))
	for at := int64(0); at < l.Size(); at += width {
		for piece := range l.Pieces(at, width) {
			if !piece.Hole {
				list = append(list, extent.Range{Off: piece.Addr, Len: piece.Len})
			}
		}
	}
	return list
}

// regionAfter returns the index of the first region that ends after an address.
func regionAfter(regions []extent.Range, addr int64) int {
	return sort.Search(len(regions), func(i int) bool { return regions[i].End() > addr })
}

// combine returns the XOR of digests of a layout and of earlier ones.
func combine(l volume.Layout, list ...digests) digests {
	regions := regionsOf(l)
	sums := make([]uint64, len(regions))
	for _, d := range list {
		for k, r := range regionsOf(d.Layout) {
			if i := regionAfter(regions, r.Off); i < len(regions) && regions[i].Off <= r.Off && k < len(d.Sums) {
				sums[i] ^= d.Sums[k]
			}
		}
	}
	return digests{l, sums}
}

// nonZero returns the regions that have a sum. After combine, these are the ones that differ.
func (d digests) nonZero() (list extent.Ranges) {
	for i, r := range regionsOf(d.Layout) {
		if d.Sums[i] != 0 {
			list.Add(r)
		}
	}
	return list
}

// hashBlock hashes a block, or the part of it that belongs to one volume, with its address.
func hashBlock(addr int64, p []byte) uint64 {
	if extent.AllZero(p) {
		return 0
	}
	h := uint64(crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)))<<32 | uint64(crc32.ChecksumIEEE(p))
	h += uint64(addr+1) * 0x9e3779b97f4a7c15 // SplitMix64: a CRC is linear, so equal changes of two blocks would cancel out
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// hasher adds blocks to digests.
type hasher struct {
	digests
	regions []extent.Range
	buf     []byte
}

func newHasher(l volume.Layout, begun digests) *hasher {
	return &hasher{combine(l, begun), regionsOf(l), snapshot.AlignedBuffer(int(min(digestRead, l.Size())))}
}

// add adds the content from the border of a block up to an address. Adding it again takes it out.
func (h *hasher) add(ctx context.Context, src content, from, to int64) error {
	for i := regionAfter(h.regions, from); i < len(h.regions) && h.regions[i].Off < to; i++ {
		zeroes := to-from > digestRead // the search for holes costs too much for a small change, or within data
		for at, end := max(from, h.regions[i].Off), min(to, h.regions[i].End()); at < end && ctx.Err() == nil; {
			if zeroes {
				if n, hole, err := src.Extent(at, end); err == nil && hole && n >= digestBlock {
					at += n - n%digestBlock
					continue
				}
			}
			p := h.buf[:min(digestRead-at%digestBlock, end-at)]
			if err := src.ReadAt(p, at); err != nil {
				return err
			}
			zeroes = extent.AllZero(p)
			for len(p) > 0 {
				n := min(int64(len(p)), digestBlock-at%digestBlock)
				h.Sums[i] ^= hashBlock(at, p[:n])
				at, p = at+n, p[n:]
			}
		}
	}
	return context.Cause(ctx)
}

// imageDigests belong to one image.
type imageDigests struct {
	digests
	Image   string // its ID
	Origin  string // the ID of the image from which they were updated step by step
	Whole   bool   // they include the content of that image, and not only the changes since
	Adopted bool   // that content was taken from the disk later, so they show only the changes after that
	End     int64  // of a pending image: the address up to which its changes are added
}

// stepDigests returns the digests of the newest image. An image of release 0.4 has none, so they begin there.
func (t *target) stepDigests() imageDigests {
	if t.Digests.Image == t.Step.ID {
		return t.Digests
	}
	return imageDigests{digests: combine(t.Step.Layout), Image: t.Step.ID, Origin: t.Step.ID}
}

// digestUpTo adds the changes of the pending image up to an address to its digests. The page cache has the new blocks,
// because the image has just read them.
func (w *writer) digestUpTo(ctx context.Context, end int64) (err error) {
	img, d := w.Pending, w.PendingDigests
	snap, last := w.anchor(img.ID), w.anchor(w.Step.ID)
	if d.Image != img.ID {
		d = imageDigests{Image: img.ID}
	}
	if end < img.Layout.Size() {
		end -= end % digestBlock
	}
	h := newHasher(img.Layout, d.digests)
	switch {
	case snap == nil:
		return snapshot.ErrEnded
	case end <= d.End:
		return nil
	case len(img.Lost) > 0: // the digests begin again, because these blocks have none
		d.Origin = img.ID
		d.Whole = false
	case img.Below == "":
		d.Origin = img.ID
		d.Whole = true
		err = h.add(ctx, snap, d.End, end)
	case len(w.Step.Lost) > 0:
		d.Origin = img.ID
	case last == nil || snapshot.DeltaOf(last) > snapshot.DeltaOf(snap) || !leadsTo(w.Step.Layout, img.Layout):
		d.Origin = img.ID
	case d.Origin == "" && h.addChanges(ctx, last, snap, d.End, end) != nil:
		d.Origin, err = img.ID, context.Cause(ctx) // unreadable old blocks must not stop an image
	}
	if err != nil {
		return err
	}
	const saveBytes = 1 << 30 // at most so much is read again after an interruption
	due := end/saveBytes > d.End/saveBytes
	d.digests = h.digests
	d.End = end
	w.PendingDigests = d
	if due {
		return w.save()
	}
	return nil
}

// addChanges replaces the blocks of an anchor by those of a later one, within a range.
func (h *hasher) addChanges(ctx context.Context, old, next *snapshot.Snapshot, from, to int64) error {
	err := snapshot.ChangesBetween(ctx, old, next, from, func(addr, length int64) error {
		if addr >= to {
			return errFull
		}
		start, end := max(from, addr-addr%digestBlock), min(to, (addr+length+digestBlock-1)/digestBlock*digestBlock)
		if err := h.add(ctx, old, start, min(end, old.Size())); err != nil {
			return err
		}
		from = max(from, end)
		return h.add(ctx, next, start, end)
	})
	if err == errFull {
		return nil
	}
	return err
}

// completeDigests makes the digests of the pending image those of the target, before that image becomes the step.
func (t *target) completeDigests() {
	d := t.PendingDigests
	last := t.stepDigests()
	if d.Origin == "" {
		d.digests = combine(d.Layout, d.digests, last.digests)
		d.Origin = last.Origin
		d.Whole = last.Whole
		d.Adopted = last.Adopted
	}
	t.Digests, t.PendingDigests = d, imageDigests{}
}
