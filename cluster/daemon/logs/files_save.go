package logs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"mars/internal/format/lineage"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

// SavingFile is the name of a copy until it is durable.
const SavingFile = ".saving-log"

// Saver keeps the writes of a discarded branch in a file before a resync overwrites them. It serves all resources of a
// node.
type Saver struct {
	FS        vfs.FS
	Root      string
	Now       func() time.Time
	Log       *slog.Logger
	CheckRoom func(dir string, bytes int64) error // fails if the copy would take space that the logs need
}

// Save copies a log from an offset on to a discarded log, unless an earlier call has done so. The disk must be closed.
func (s *Saver) Save(ctx context.Context, r symlinktree.Resource, l logfile.Info, from int64) (file string, err error) {
	fsys, dir := s.FS, filepath.Join(s.Root, r.Dir())
	d, saved := discardedName(fsys, dir, l, from, s.Now())
	if saved {
		return d.FileName(), fsys.SyncDir(dir)
	}
	temporary, path := filepath.Join(dir, SavingFile), filepath.Join(dir, d.FileName())
	_ = fsys.Remove(temporary) // of a killed marsd
	if err := s.CheckRoom(dir, l.Size-from); err != nil {
		return "", err
	}
	if err := copyPart(ctx, fsys, temporary, filepath.Join(dir, l.Name.String()), from, l.Size); err != nil {
		_ = fsys.Remove(temporary) // the next call tries again
		return "", err
	}
	s.Log.Warn("keeping the discarded end of a log; marsadm cron deletes it after --keep-backup-hours",
		logkey.Resource, string(r), logkey.Path, path, "bytes", l.Size-from)
	if err := fsys.Rename(temporary, path); err != nil {
		return d.FileName(), err
	}
	return d.FileName(), fsys.SyncDir(dir)
}

// copyPart writes a part of a file to a new one, and syncs that.
func copyPart(ctx context.Context, fsys vfs.FS, target, source string, from, end int64) error {
	in, err := fsys.OpenFile(source, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := fsys.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	buf := make([]byte, min(1<<20, end-from))
	for off := from; off < end && err == nil; off += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), end-off)]
		if _, err = in.ReadAt(buf, off); err == nil {
			_, err = out.WriteAt(buf, off-from)
		}
		if err == nil {
			err = context.Cause(ctx)
		}
	}
	return errors.Join(err, out.Datasync(), out.Close())
}

// discardedName returns the discarded log that has a log from an offset on, or else an unused name for it. Logs of two
// branches can have the same name and size, but their first records differ.
func discardedName(fsys vfs.FS, dir string, l logfile.Info, from int64, now time.Time) (name lineage.DiscardedLog, saved bool) {
	name = lineage.DiscardedLog{Log: l.Name, At: now}
	list, _ := lineage.ListDiscarded(fsys, dir) // a second copy does no harm
	for _, d := range list {
		if d.Log != l.Name {
			continue
		}
		path := filepath.Join(dir, d.FileName())
		if info, err := fsys.Lstat(path); err == nil && info.Size() == l.Size-from {
			if head := readHead(fsys, path, 0); head != nil && bytes.Equal(head, readHead(fsys, filepath.Join(dir, l.Name.String()), from)) {
				return d, true
			}
		}
		if next := d.At.Add(time.Second); next.After(name.At) {
			name.At = next
		}
	}
	return name, false
}

// readHead returns up to 4 KiB of a file from an offset on; nil after an error.
func readHead(fsys vfs.FS, path string, from int64) []byte {
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	head, err := io.ReadAll(io.NewSectionReader(f, from, 4096))
	if err != nil {
		return nil
	}
	return head
}
