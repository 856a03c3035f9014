package logfile

import (
	"errors"
	"fmt"

	"mars/internal/storage/badblocks"
)

// Mend replaces damaged bytes of a logfile by those of an intact copy. It never lengthens the file. It does not sync,
// because that could take the report of a lost write away from the Writer.
func (c *Chain) Mend(name Name, p []byte, off int64) error {
	f, err := c.acquire(name)
	if err != nil {
		return err
	}
	defer c.release(f)
	f.appendMu.Lock() // excludes Truncate
	defer f.appendMu.Unlock()
	size, err := f.file.Size()
	if err != nil {
		return fmt.Errorf("repair %s: %w", name, err)
	}
	if w := c.writerOf(f); w != nil {
		size = min(size, w.End())
	}
	if off+int64(len(p)) > size {
		return fmt.Errorf("repair %s at %d: it has only %d bytes", name, off, size)
	}
	c.tail.Drop(name)
	if _, err := f.file.WriteAt(p, off); err != nil {
		isLastBlock := off%badblocks.Block == 0 && len(p) < badblocks.Block && off+int64(len(p)) == size
		if isLastBlock && c.writerOf(f) == nil && f.replaceLastBlock(p, off) == nil {
			return nil
		}
		return fmt.Errorf("repair %s at %d: %w", name, off, err)
	}
	return nil
}

// replaceLastBlock writes the incomplete block at the end of a file. The kernel takes only the whole of a block that it
// cannot read, so zeroes briefly follow p. A crash can leave them, as it can after an append. appendMu is held.
func (f *chainFile) replaceLastBlock(p []byte, off int64) error {
	block := make([]byte, badblocks.Block)
	copy(block, p)
	_, err := f.file.WriteAt(block, off)
	return errors.Join(err, f.file.Truncate(off+int64(len(p))))
}
