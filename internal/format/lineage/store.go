package lineage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
)

// Store is the file in which a Tracker keeps what the disk has. Its first line is Start. Each further line has the name
// of a log and its Record.
type Store struct {
	FS   vfs.FS
	Path string
	// Start names the last time that the position of the disk was set by other means than replay. A file with another
	// value describes an earlier content of the disk, and is ignored.
	Start string
}

// maxStored limits how much of the file is read, in bytes. The log of the position is in one of the first lines.
const maxStored = 1 << 20

func (s Store) header() string { return format + " start=" + s.Start + "\n" }

// Export returns the lines about logs; "" if the file is missing, or describes an earlier content of the disk.
func (s Store) Export() string {
	text, _ := vfs.ReadFile(s.FS, s.Path, maxStored) // without the file nothing is known
	if lines, ok := strings.CutPrefix(string(text), s.header()); ok {
		return lines
	}
	return ""
}

// Import stores the result of an earlier Export durably, because the disk has the content of that time again.
func (s Store) Import(lines string) error {
	return vfs.WriteFile(s.FS, s.Path, []byte(s.header()+lines), true)
}

// load returns the stored record of a log.
func (s Store) load(log logrecord.Name) (r Record, ok bool) {
	for line := range strings.Lines(s.Export()) {
		if rest, ok := strings.CutPrefix(line, log.String()+" "); ok && strings.HasSuffix(rest, "\n") {
			r, err := parseRecord(log, rest)
			return r, err == nil
		}
	}
	return r, false
}

// save replaces the file durably. If that fails, it removes the file, because a line in it can be out of date.
func (s Store) save(list []entry) error {
	text := []byte(s.header())
	for _, e := range list {
		if e.unwritten {
			e.ID = 0
		}
		text = fmt.Appendf(text, "%s %s\n", e.log, e.Record)
	}
	err := vfs.WriteFile(s.FS, s.Path, text, true)
	if err != nil && !errors.Is(s.FS.Remove(s.Path), fs.ErrNotExist) {
		err = errors.Join(err, s.FS.SyncDir(filepath.Dir(s.Path)))
	}
	return err
}
