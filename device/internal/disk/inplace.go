package disk

import (
	"sync/atomic"

	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/inplace"
)

// Locate returns the place of a range that lies on one disk, and has no bad blocks. With checksums, the range has to
// consist of whole blocks, whose checksums are in memory. The place has no Counter.
func (d *Disk) Locate(span extent.Range) (place inplace.Place, ok bool) {
	if d.badBlocks.Check(span) != nil || d.touchesBadBlock(span) || span.End() > d.TruncatedFrom() {
		return place, false
	}
	if c := d.sums.Load(); c.covers(span) {
		if c.blocksOf(span) != span || !c.table.Cached(span) {
			return place, false
		}
		place.Checker, place.Address = c, span.Off
	}
	_ = d.eachDisk(span.Off, span.Len, func(b *backing, p volume.Piece) error { // a wrong range has no place
		if b.native && p.Len == span.Len {
			place.File, place.Off = b, p.Off
		}
		return nil
	})
	return place, place.File != nil
}

// revokeSplices is called before the disks can get older content, which a reply that refers to their pages would show.
func (d *Disk) revokeSplices() {
	for _, b := range d.disks() {
		b.spliced.Revoke()
	}
}

// Splice implements inplace.File.
func (d *backing) Splice(off int64, length int) *inplace.Pipe {
	d.account.Keep(off)
	var pipe *inplace.Pipe
	var oneEnded atomic.Bool // the call and its caller; whichever finishes second owns the pipe
	_ = d.reading.Run(func() (err error) {
		pipe, err = d.spliced.Read(d.fd, off, length)
		leftBehind := oneEnded.Swap(true)
		if leftBehind && err == nil {
			pipe.Close()
		}
		return err
	})
	if returned := oneEnded.Swap(true); !returned {
		return nil
	}
	return pipe
}
