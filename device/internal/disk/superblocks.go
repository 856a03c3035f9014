package disk

import (
	"io"
	"iter"
	"slices"

	"mars/internal/format/signature"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
)

// A mount or an fsck changes few blocks, so random samples miss it. But it changes the superblock of its file system.
// So Fingerprint always has samples of the superblocks, also of those in partitions. They count among the samples of the
// whole device.

// maxSuperblocks leaves room for random samples of the whole device.
const maxSuperblocks = 24

// superblocks is the result of a search for the superblocks of a device.
type superblocks struct {
	blocks  []int64       // the addresses of the blocks that contain them
	read    extent.Ranges // what the search has read, so a write elsewhere leaves its result valid
	sampled bool          // the result is valid, and the blocks have been sampled
}

// findSuperblocks searches each volume of a device of size bytes.
func findSuperblocks(d *Disk, size int64) (found superblocks) {
	l := volume.Plain(size)
	if several := d.table.Load().layout; several != nil {
		l = several.Cut(size)
	}
	for _, v := range l.Volumes() {
		reader := volumeReader{disk: d, layout: l, name: v.Name, read: &found.read}
		for _, off := range signature.Superblocks(reader, v.Size) {
			for p := range l.PiecesOf(v.Name, off, 1) {
				found.blocks = append(found.blocks, p.Addr-p.Addr%sampleSize)
			}
		}
	}
	found.blocks = found.blocks[:min(len(found.blocks), maxSuperblocks)]
	return found
}

// volumeReader reads one volume, and notes the addresses that it has read.
type volumeReader struct {
	disk   *Disk
	layout volume.Layout
	name   string
	read   *extent.Ranges
}

func (r volumeReader) ReadAt(p []byte, off int64) (n int, err error) {
	for piece := range r.layout.PiecesOf(r.name, off, int64(len(p))) {
		r.read.Add(extent.Range{Off: piece.Addr, Len: piece.Len})
		if _, err := r.disk.ReadAt(p[n:][:piece.Len], piece.Addr); err != nil {
			return n, err
		}
		n += int(piece.Len)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// noteWrites asks for another search if ranges (offset and length in bytes) can change the result or a superblock.
func (s *superblocks) noteWrites(ranges iter.Seq2[int64, int64]) {
	for off, length := range ranges {
		if !s.sampled {
			return
		}
		s.sampled = !s.read.Overlaps(extent.Range{Off: off, Len: length})
	}
}

// contains reports whether a sample is that of a superblock.
func (s *superblocks) contains(of sample) bool { return slices.Contains(s.blocks, of.Off) }

// needsSuperblocks reports whether a superblock may lack its sample.
func (v *Fingerprint) needsSuperblocks() bool {
	if v == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.superblocks.sampled
}

// collectSuperblocks samples the superblocks of a flushed device of size bytes, if that is needed and quiet returns
// true. It reports whether the samples have changed. The caller saves them.
func (v *Fingerprint) collectSuperblocks(d *Disk, size int64, quiet func() bool) (changed bool) {
	if v == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.superblocks.sampled || !quiet() {
		return false
	}
	v.superblocks = findSuperblocks(d, size)
	v.superblocks.sampled = true
	for _, off := range v.superblocks.blocks {
		isOfBlock := func(s sample) bool { return s.Off == off }
		if slices.ContainsFunc(v.samples[:v.wideCount], isOfBlock) || !v.makeWideRoom(d) {
			continue
		}
		v.drop(isOfBlock) // later samples of writeback would displace it
		if s, _, ok := v.sample(d, size, off); ok {
			v.addWide(s)
		}
		changed = true
	}
	return changed
}

// makeWideRoom reports whether a further sample of the whole device fits. For that it removes a random sample, but not
// the last one of a volume.
func (v *Fingerprint) makeWideRoom(d *Disk) bool {
	if v.wideCount < wideSamples {
		return true
	}
	l := d.table.Load().layout
	wide := v.samples[:v.wideCount]
	count := countSamples(l, wide)
	i := slices.IndexFunc(wide, func(s sample) bool {
		p := pieceAt(l, s.Off)
		isLastOfVolume := !p.Hole && count[p.Volume] == 1
		return !isLastOfVolume && !v.superblocks.contains(s)
	})
	if i < 0 {
		return false
	}
	v.samples = slices.Delete(v.samples, i, i+1)
	v.wideCount--
	return true
}

// randomCount returns how many samples of the whole device are not those of superblocks.
func (v *Fingerprint) randomCount() (n int) {
	for _, s := range v.samples[:v.wideCount] {
		if !v.superblocks.contains(s) {
			n++
		}
	}
	return n
}
