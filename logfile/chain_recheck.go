package logfile

import (
	"errors"
	"fmt"
	"io/fs"
)

// Recheck finds out whether another program has shortened, replaced or removed a logfile, and updates the chain.
// Callers of Wait then get the smaller length, or fs.ErrNotExist. Files with a Writer are not checked.
func (c *Chain) Recheck(name Name) (changed bool, err error) {
	c.createMu.Lock()
	defer c.createMu.Unlock()
	if !c.exists(name) {
		return c.forgetMissing(name), nil
	}
	f, done, err := c.lockFile(name, "recheck")
	if errors.Is(err, fs.ErrNotExist) {
		return c.forgetMissing(name), nil
	}
	if err != nil {
		return false, err
	}
	defer done()
	st, err := c.fs.Lstat(c.path(name))
	if err != nil {
		return false, fmt.Errorf("recheck %s: %w", name, err)
	}
	size, err := f.file.Size()
	if err != nil {
		return false, fmt.Errorf("recheck %s: %w", name, err)
	}
	known := f.size.Load()
	switch {
	case size != st.Size(): // the descriptor belongs to a file that was replaced
		c.mu.Lock()
		c.forget(f)
		c.mu.Unlock()
		return true, nil
	case known < 0 || size >= known:
		return false, nil
	}
	c.tail.Drop(name)
	f.size.Store(size)
	f.durable.Store(min(f.durable.Load(), size))
	c.mu.Lock()
	f.complete = false
	f.wake()
	c.mu.Unlock()
	return true, nil
}

// forgetMissing forgets a file that does not exist any more.
func (c *Chain) forgetMissing(name Name) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.files[name]
	if f == nil || f.writer != nil {
		return false
	}
	c.forget(f)
	return true
}
