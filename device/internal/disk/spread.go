package disk

import (
	"math/rand/v2"
	"slices"

	"mars/internal/format/volume"
)

// Each volume has a disk of its own, which can be exchanged alone. So Fingerprint spreads its samples over all volumes,
// however small or quiet they are.

// pieceAt returns the piece of a layout that begins at an address; a hole beyond its end.
func pieceAt(l volume.Layout, addr int64) volume.Piece {
	for p := range l.Pieces(addr, 1) {
		return p
	}
	return volume.Piece{Hole: true}
}

// isHole reports whether an address belongs to no volume.
func (d *Disk) isHole(addr int64) bool {
	l := d.table.Load().layout
	return l != nil && pieceAt(l, addr).Hole
}

// countSamples returns the number of samples in each volume.
func countSamples(l volume.Layout, samples []sample) map[string]int {
	count := make(map[string]int)
	for _, s := range samples {
		if p := pieceAt(l, s.Off); !p.Hole {
			count[p.Volume]++
		}
	}
	return count
}

// hasUnsampled reports whether one of several disks has no sample.
func hasUnsampled(d *Disk, samples []sample) bool {
	t := d.table.Load()
	if t.layout == nil {
		return false
	}
	count := countSamples(t.layout, samples)
	return slices.ContainsFunc(t.disks, func(b *backing) bool { return count[b.volume] == 0 })
}

// surplusSample returns the index of a sample that is not the only one of its volume: chosen if possible, else the oldest.
func surplusSample(l volume.Layout, samples []sample, chosen int) int {
	count := countSamples(l, samples)
	surplus := func(s sample) bool { p := pieceAt(l, s.Off); return p.Hole || count[p.Volume] > 1 }
	if surplus(samples[chosen]) {
		return chosen
	}
	return max(0, slices.IndexFunc(samples, surplus))
}

// spreadOffsets returns the addresses of blocks to sample: the first block of each volume, and then random ones of each
// volume in turn.
func spreadOffsets(l volume.Layout) (addrs []int64) {
	volumes := l.Volumes()
	for i := range max(wideSamples, 4*len(volumes)) {
		v, off := volumes[i%len(volumes)], int64(0)
		if i >= len(volumes) {
			off = rand.Int64N(v.Size)
		}
		for p := range l.PiecesOf(v.Name, off, 1) {
			addrs = append(addrs, p.Addr)
		}
	}
	return addrs
}
