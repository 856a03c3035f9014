package logfile

import "fmt"

// CutUnwritten removes the zeroes at the end of a copy durably, and returns how many bytes that were. A power failure
// leaves them if the file system has stored the new length of the file, but not its last blocks. The first durable bytes
// of the copy are known to have been synced, so zeroes among them are damage, and stay.
func (c *Chain) CutUnwritten(name Name, durable int64) (cut int64, err error) {
	size, err := c.Size(name)
	if err != nil || size <= durable {
		return 0, err
	}
	f, err := c.acquire(name)
	if err != nil {
		return 0, err
	}
	defer c.release(f)
	last, err := startOfZeroes(f.file, durable, size, fillAlign)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	if last == size {
		return 0, nil
	}
	end, err := recordEnd(f.file, last, size)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	if end == size {
		return 0, nil
	}
	if err := c.Truncate(name, end); err != nil {
		return 0, err
	}
	return size - end, nil
}
