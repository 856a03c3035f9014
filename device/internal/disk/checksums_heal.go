package disk

import (
	"bytes"
	"errors"

	"mars/device/internal/report"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
)

// Contradiction returns a Mismatch if p, which other members have helped to read, is not what the checksum of its block
// describes. Otherwise it returns nil.
func (d *Disk) Contradiction(p []byte, block extent.Range) *Mismatch {
	c := d.sums.Load()
	if !c.covers(block) {
		return nil
	}
	if sum := c.sumOf(block); sum.Contradicts(p) {
		return &Mismatch{Block: block, Sum: sum}
	}
	return nil
}

// Heal ends a Mismatch durably, with the right content of its block. That either matches the checksum and replaces the
// block, or it is what the disk has and replaces the checksum. Like a BlockRepair it changes nothing that the log
// defines, and so needs neither the hook nor Turn. It returns ErrOvertaken if the block has changed since it was read.
func (d *Disk) Heal(m *Mismatch, right []byte) error {
	c := d.sums.Load()
	if c == nil {
		return ErrOvertaken
	}
	epoch := d.Epoch()
	err := c.locked(m.Block, func() error {
		if !c.stillHas(m) {
			return ErrOvertaken
		}
		return c.correct(m, right)
	})
	if err != nil {
		return err
	}
	d.badBlocks.FoundReadable(extent.Ranges{m.Block})
	return errors.Join(d.FlushSince(epoch), c.table.Sync())
}

// stillHas reports whether a locked block is still as a Mismatch describes it.
func (c *checksums) stillHas(m *Mismatch) bool {
	if c.blocksOf(m.Block) != m.Block || c.sumOf(m.Block) != m.Sum {
		return false
	}
	_, err := c.inspect(m.Block)
	if now, ok := errors.AsType[*Mismatch](err); ok {
		return m.Found == nil || bytes.Equal(now.Found, m.Found)
	}
	return m.Found == nil && report.IsMediumError(err)
}

// correct replaces the checksum or the content of a locked block. After an error the block still fails its checksum.
func (c *checksums) correct(m *Mismatch, right []byte) error {
	if sum := blocksums.Of(right); sum != m.Sum {
		c.table.Store([]blocksums.Sum{sum}, m.Block.Off)
		return nil
	}
	if m.Found != nil {
		if err := c.table.KeepReplaced(m.Found, m.Block.Off); err != nil {
			c.log.Warn("cannot keep the wrong content of a block that is healed", "offset", m.Block.Off, logkey.Err, err)
		}
	}
	if !c.table.Active() { // the engine may have stopped meanwhile, and the next one has other locks
		return ErrOvertaken
	}
	_, err := c.dev.writeVolumes(right, m.Block.Off, (*backing).WriteAt)
	return err
}
