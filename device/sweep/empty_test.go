package sweep

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

const emptyPath = resDir + "/local-" + host + "/empty"

// checkEmpty checks that the disk has zeroes wherever the engine knows it as empty.
func (c *checker) checkEmpty(fsys *crashfs.FS, n *node) error {
	n.disk.CloseChecksums(false) // they would hide a mistake of the map
	image, err := c.w.readDisks(fsys)
	for off := int64(0); off < n.e.Size() && err == nil; {
		length, empty := n.disk.ForSnapshots(nil).Extent(off, n.e.Size())
		if empty && !extent.AllZero(image[off:off+length]) {
			return fmt.Errorf("the range %d+%d counts as empty, and has data", off, length)
		}
		off += length
	}
	return err
}

// checkMapKept checks that a start has found no reason to drop the map of empty ranges. A crash while a volume is
// added is such a reason, because the map can name a disk that the layout lacks.
func checkMapKept(before *state, after *crashfs.FS) error {
	if _, err := before.fs.Lstat(emptyPath); err != nil || before.reshaping {
		return nil
	}
	if _, err := after.Lstat(emptyPath); err != nil {
		return fmt.Errorf("the map of empty ranges was dropped: %w", err)
	}
	return nil
}

func skipEmptyMap(_ *mutant, f *mutantFile) error {
	if strings.HasPrefix(f.name, emptyPath) {
		return nil
	}
	return f.File.Datasync()
}

// The map of empty ranges names the disk of a new volume before the layout does.
func TestPowerCutWhileAVolumeIsAdded(t *testing.T) {
	testutil.Long(t)
	replayPoint(t, 1799143381506476657, "reshape/flush/unordered:241/keep-all/0")
}
