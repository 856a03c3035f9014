package extent

// This file defines the granularity of change tracking. It grows with the device, so that a dirty bitmap has a bounded
// size. Peers and stored files rely on these rules.

const (
	MinFineGranule = 64 << 10 // default of the smallest granule of a bitmap, in bytes
	MaxGranuleBits = 32 << 20 // in a bitmap, which therefore takes at most 4 MiB

	MinRegionGranule = 4 << 20 // default of the smallest region, in bytes
	MaxRegions       = 1 << 17 // of a device, whose entries therefore take about 1 MiB at most
)

// FineGranule returns the bytes for each bit in the bitmap of a device of size bytes: smallest, doubled as often as needed.
func FineGranule(size, smallest int64) int64 { return fit(size, smallest, MaxGranuleBits) }

// RegionGranule returns the size of a region in bytes, which doubles in the same way. Change tracking stores for each region
// the number of the log that has last written it.
func RegionGranule(size, smallest int64) int64 { return fit(size, smallest, MaxRegions) }

func fit(size, unit, count int64) int64 {
	for (size-1)/unit >= count {
		unit *= 2
	}
	return unit
}
