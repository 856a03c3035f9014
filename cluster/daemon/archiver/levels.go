package archiver

import (
	"slices"

	"mars/internal/storage/archive"
)

// Two rules bound the cost of a restore, and the space that one recovery point needs. A new base follows when the
// incremental images above the old base have reached its size. And the upper images are merged when too many are
// stacked.
const (
	minAbove = 64 << 20 // bytes that can lie on any base
	maxDepth = 128
	minMerge = 32 // images
	// A merge includes an image if the images above it are this many times as large. So a block is merged again only
	// after the changes have multiplied.
	mergeRatio = 4
)

func bytesOf(levels []archive.Level) (n int64) {
	for _, l := range levels {
		n += l.Bytes
	}
	return n
}

// levelsUpTo returns the levels that end with an image; none for "".
func levelsUpTo(levels []archive.Level, id string) []archive.Level {
	return slices.Clip(levels[:slices.IndexFunc(levels, func(l archive.Level) bool { return l.ID == id })+1])
}

// baseDue reports whether the next image has to be a base instead of an increment on these levels.
func baseDue(levels []archive.Level) bool {
	return len(levels) > 0 && bytesOf(levels[1:]) >= max(levels[0].Bytes, minAbove)
}

// mergeParent returns the image on which the next one lies if it merges the upper ones of some levels; else "". Only the
// images from outlined on count, and can be merged. Older releases have left up to 90 before them.
func mergeParent(levels []archive.Level, outlined string) string {
	first := slices.IndexFunc(levels, func(l archive.Level) bool { return l.ID >= outlined })
	for i := max(1, first); first >= 0 && len(levels)-first >= maxDepth && i <= len(levels)-minMerge; i++ {
		if levels[i].Bytes*mergeRatio <= bytesOf(levels[i+1:]) || i == len(levels)-minMerge {
			return levels[i-1].ID
		}
	}
	return ""
}
