package disk

import (
	"fmt"
	"syscall"

	"mars/internal/storage/extent"
)

// maxScratch is how far from a bad block a disk has to be readable again, in bytes.
const maxScratch = 1 << 20

// checkConfined fails if the errors at a block reach further than bad sectors do. Then a part of the disk can be
// offline, such as one of the devices below a logical volume, and can come back with its data.
func (d *Disk) checkConfined(block extent.Range) error {
	if d.errorsRepeat(block.Off) {
		return fmt.Errorf("the errors at the offset %d repeat like the stripes of a missing device: %w", block.Off, syscall.EIO)
	}
	if d.errorsEnd(block.Off, -1) && d.errorsEnd(block.Off, 1) {
		return checkAlive(d)
	}
	return fmt.Errorf("more than %d MiB beside the offset %d cannot be read: %w", maxScratch>>20, block.Off, syscall.EIO)
}

// errorsEnd reports whether a readable block or an end of the disk is near the block at off, in the direction 1 or -1.
func (d *Disk) errorsEnd(off, direction int64) bool {
	for distance := int64(BlockSize); distance <= maxScratch; distance *= 2 {
		if !d.failsAt(off + direction*distance) {
			return true
		}
	}
	return false
}

// maxStripes is the largest number of devices below a striped volume that errorsRepeat expects.
const maxStripes = 16

// errorsRepeat reports whether the block at off lies in a run of errors that comes again at regular distances. With n
// devices and stripes of up to maxScratch bytes, the same device has the places at each n times maxScratch.
func (d *Disk) errorsRepeat(off int64) bool {
	neighbour := off ^ BlockSize // in the same stripe
	if !d.failsAt(neighbour) {
		return false
	}
	for n := int64(1); n <= maxStripes; n++ {
		for _, step := range []int64{n * maxScratch, -n * maxScratch} {
			if d.failsAt(neighbour+step) && d.failsAt(neighbour+2*step) {
				return true
			}
		}
	}
	return false
}

// failsAt reports whether d has a block at off, and cannot read it.
func (d *Disk) failsAt(off int64) bool {
	if off < 0 || off+BlockSize > d.Size() {
		return false
	}
	_, err := d.readVolumes(make([]byte, BlockSize), off, (*backing).readDirect)
	return err != nil
}
