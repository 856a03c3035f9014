package eventlog

import (
	"errors"
	"path/filepath"
	"time"
)

// Guard is an empty, locked file in the inbox. If its process is killed or the power fails, the next Collect finds it
// unlocked, and reports a Gap from the time in its name.
type Guard struct{ file *Pending }

// Guard creates a durable guard for the events from that time on.
func (d Dir) Guard(from time.Time) (*Guard, error) {
	if err := d.create(); err != nil {
		return nil, err
	}
	file, err := d.createPending(from, nil)
	if err == nil {
		err = errors.Join(d.fs.SyncDir(d.inbox()), d.syncDirs())
	}
	if err != nil && file != nil {
		err = errors.Join(err, file.Discard())
	}
	if err != nil {
		return nil, err
	}
	return &Guard{file}, nil
}

// Advance notes that the events before that time are safe. It does not sync: an older name only makes the gap longer.
func (g *Guard) Advance(from time.Time) error {
	old := g.file.path
	renamed := filepath.Join(filepath.Dir(old), inboxName(from, old[len(old)-randomLength:]))
	if err := g.file.dir.fs.Rename(old, renamed); err != nil {
		return err
	}
	g.file.path = renamed
	return nil
}

// Close removes the guard, because no event was lost.
func (g *Guard) Close() error { return g.file.Discard() }

// Abandon leaves the guard as a killed process does, so that a Gap follows.
func (g *Guard) Abandon() { g.file.release() }
