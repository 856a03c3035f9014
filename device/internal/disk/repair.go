package disk

import (
	"errors"
	"io"
	"syscall"

	"mars/device/internal/report"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// BlockSize is the unit in which the kernel reads and writes a disk, in bytes. It cannot change a part of a block that
// it cannot read, so a bad sector is repaired by a write of its whole block.
const BlockSize = 4096

// Blocks returns the blocks that a range of the device touches.
func (w *Writer) Blocks(r extent.Range) extent.Range {
	return extent.Between(r.Off&^(BlockSize-1), min((r.End()+BlockSize-1)&^(BlockSize-1), w.cfg.Size()))
}

// IsBadSector reports whether an error of d comes from some of its sectors, while the others work. It reads the disk.
func (d *Disk) IsBadSector(err error) bool {
	return report.IsMediumError(err) && checkAlive(d) == nil
}

// ReadSectors reads a block past the page cache, and returns its unreadable sectors, which are zeroes in p. cause is the
// error of the disk. Unless bad sectors explain that, the whole block counts as unreadable.
func (d *Disk) ReadSectors(p []byte, off int64) (bad extent.Ranges, cause error) {
	block := extent.Ranges{{Off: off, Len: int64(len(p))}}
	_, cause = d.read(p, off, (*backing).readDirect)
	if cause == nil {
		return nil, nil
	}
	if !report.IsMediumError(cause) || IsMismatch(cause) {
		return block, cause
	}
	return d.readEachSector(p, off, nil, cause)
}

// ReadAroundLoss reads a block sector by sector, and skips the sectors that are recorded as bad blocks. It follows a
// read that has failed.
func (d *Disk) ReadAroundLoss(p []byte, off int64) (bad extent.Ranges, cause error) {
	known := d.BadBlocks().All().Intersect(extent.Ranges{{Off: off, Len: int64(len(p))}})
	if len(known) == 0 {
		return d.ReadSectors(p, off)
	}
	return d.readEachSector(p, off, known, &badblocks.Error{Ranges: known})
}

// readEachSector reads the sectors of a block that fails with cause. The sectors that known touches count as
// unreadable.
func (d *Disk) readEachSector(p []byte, off int64, known extent.Ranges, cause error) (bad extent.Ranges, _ error) {
	block := extent.Ranges{{Off: off, Len: int64(len(p))}}
	for sector := range block.Pieces(sectorSize) {
		part := p[sector.Off-off:][:sector.Len]
		err := cause
		if !known.Overlaps(sector) {
			_, err = d.readUnchecked(part, sector.Off, (*backing).readSector)
		}
		if err == nil {
			continue
		}
		if !report.IsMediumError(err) {
			return block, err
		}
		clear(part)
		bad.Add(sector)
	}
	return bad, cause
}

func (d *backing) readSector(p []byte, off int64) (int, error) {
	return d.readWithin(p, off, (*backing).readSectorBlocking)
}

func (d *backing) readSectorBlocking(p []byte, off int64) (int, error) {
	f := d.direct.open(d.fd)
	if f == nil {
		return d.readBlocking(p, off)
	}
	n, err := f.ReadAt(p, off)
	if errors.Is(err, syscall.EINVAL) || err == io.EOF { // the sectors of this disk are larger, or it is truncated
		return d.readBlocking(p, off)
	}
	if err != nil {
		return n, d.errorf("read disk %s at %d, length %d: %w", d.label, off, len(p), err)
	}
	return n, nil
}

// BlockRepair gives a block the content that it should have had all along, concurrently with writeback. It changes no
// snapshot, sample or entry of the change tracker, and so needs neither the hook nor Turn.
type BlockRepair struct{ chunk *Chunk }

// BeginBlockRepair is called before the content of a block is determined. End follows.
func (w *Writer) BeginBlockRepair(block extent.Range) BlockRepair {
	m := BlockRepair{w.register(&Chunk{w: w, ranges: extent.Ranges{block}, repairs: true})}
	if w.cfg.Unlogged() || w.Syncing() {
		w.CancelBlockRepairs()
	}
	return m
}

// End ends the BlockRepair.
func (m BlockRepair) End() { m.chunk.End() }

// ErrOvertaken: a block was not repaired, because it may have got newer content.
var ErrOvertaken = errors.New("the block is being overwritten")

// Write writes the block durably, except for its missing ranges. It reads a complete block back.
func (m BlockRepair) Write(p []byte, missing extent.Ranges) error {
	d := m.chunk.w.dev
	epoch := d.Epoch()
	if err := m.writeUntouched(p, missing); err != nil {
		return err
	}
	if err := d.FlushSince(epoch); err != nil || len(missing) > 0 {
		return err
	}
	_, err := d.read(make([]byte, len(p)), m.chunk.ranges[0].Off, (*backing).readDirect)
	return err
}

func (m BlockRepair) writeUntouched(p []byte, missing extent.Ranges) error {
	c := m.chunk
	untouched, err := c.beginWrite(c.ranges)
	defer c.endWrite()
	if err != nil {
		return err
	}
	if untouched.Bytes() < int64(len(p)) {
		return ErrOvertaken
	}
	// The kernel writes the other sectors only after the bad ones were overwritten, which one failed read does not justify.
	if c.w.dev.BadBlocks().Covers(missing) {
		if err := c.w.fillCutBlocks(missing); err != nil {
			return err
		}
	}
	return c.w.dev.writeAround(p, c.ranges[0].Off, missing)
}

// Repair writes a whole block of which the cycle changes a part. content returns its bytes, and those of them that are
// lost. A resync does not write to the block meanwhile, and still copies its other parts afterwards.
func (c Cycle) Repair(block extent.Range, content func() (p []byte, lost extent.Ranges, err error)) error {
	c.w.filter.beginRepair(block)
	defer c.w.filter.endWriteback(block.Off, block.Len)
	p, lost, err := content()
	if err != nil {
		return err
	}
	if len(lost) > 0 {
		if err := c.w.fillBadBlocks(block); err != nil {
			return err
		}
	}
	return c.write(p, block.Off, lost)
}

// writeAround writes p at off, except for some ranges.
func (d *Disk) writeAround(p []byte, off int64, except extent.Ranges) error {
	for _, part := range (extent.Ranges{{Off: off, Len: int64(len(p))}}).Subtract(except) {
		if _, err := d.WriteAt(p[part.Off-off:][:part.Len], part.Off); err != nil {
			return err
		}
	}
	return nil
}
