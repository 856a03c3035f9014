package scrubsums

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"mars/internal/storage/extent"
)

// A scrub calls Scan, Review and Adopt on each member, in this order. Each call can be repeated.

// Scan returns the Writer for the sums that this member reads at a barrier. It continues an interrupted scan.
func (l *Store) Scan(barrier string, key Key, size int64) *Writer {
	return openWriter(l.cfg.FS, l.cfg.Scanned, 0, header{gridOf(size), barrier, key})
}

// Review moves the scrub checksums to the barrier of a scan. It drops those of the chunks that were written before the
// barrier, or that touch removed volumes. It calls changed for each chunk in which the scan contradicts its digest.
func (l *Store) Review(barrier string, removed extent.Ranges, changed func(extent.Range)) error {
	return l.renew(barrier, func(chunk extent.Range, remembered, scanned Sum) Sum {
		if removed.Overlaps(chunk) {
			return Unknown
		}
		if remembered.contradicts(scanned) {
			changed(chunk)
		}
		return remembered
	})
}

// Adopt stores the sums of the scan at a barrier, because all copies have agreed outside of the disputed ranges. A
// digest that the scan contradicts is replaced only with accept.
func (l *Store) Adopt(barrier string, disputed extent.Ranges, accept bool) error {
	if len(disputed) == 0 {
		l.clearEdited(barrier)
	}
	return l.renew(barrier, func(chunk extent.Range, remembered, scanned Sum) Sum {
		isAgreed := scanned != Unknown && !disputed.Overlaps(chunk)
		if isAgreed && (accept || remembered == Unknown) {
			return scanned
		}
		return remembered
	})
}

// Edited reports whether another program may have written the closed disk since the copies were last equal.
func (l *Store) Edited() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.Edited
}

func (l *Store) clearEdited(barrier string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.record.since(barrier) != nil { // else the edit has come after the barrier
		l.record.Edited = false
	}
}

// renew replaces the scrub checksums by a table for a barrier, with the sums that choose returns. It does nothing
// without the scan at that barrier, or if change tracking has had a gap since.
func (l *Store) renew(barrier string, choose func(chunk extent.Range, remembered, scanned Sum) Sum) error {
	l.renewing.Lock()
	defer l.renewing.Unlock()
	scanned, closeScanned := openTable(l.cfg.FS, l.cfg.Scanned)
	defer closeScanned()
	if scanned == nil || scanned.barrier != barrier || !l.reachesBackTo(barrier) {
		return nil
	}
	old, closeOld := openTable(l.cfg.FS, l.cfg.Remembered)
	defer closeOld()
	written, recorded := l.writtenBetween(old, scanned.header)
	next := openWriter(l.cfg.FS, l.cfg.Temporary, os.O_TRUNC, scanned.header)
	for i := range scanned.count() {
		chunk := scanned.rangeOf(i)
		remembered := Unknown
		if recorded && old.key == scanned.key && !written.has(i) {
			remembered = old.Of(chunk)
		}
		next.Add(chunk, choose(chunk, remembered, scanned.Of(chunk)))
	}
	if err := next.Close(); err != nil {
		return errors.Join(err, l.cfg.FS.Remove(l.cfg.Temporary))
	}
	return l.install(barrier)
}

func (l *Store) reachesBackTo(barrier string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.since(barrier) != nil
}

// writtenBetween returns the chunks that were written between the barriers of two tables, and whether that is recorded.
func (l *Store) writtenBetween(old *Reader, next header) (written chunkSet, recorded bool) {
	if old == nil {
		return written, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	written = newChunkSet(next.size)
	for _, p := range l.record.since(old.barrier) {
		if p.barrier == next.barrier {
			return written, true
		}
		written.addSet(p.written)
	}
	return written, false
}

// install makes the temporary table the remembered one, and then drops the writes before its barrier.
func (l *Store) install(barrier string) error {
	if err := l.replaceTable(); err != nil {
		return err
	}
	if err := l.cfg.FS.SyncDir(filepath.Dir(l.cfg.Remembered)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.record.dropBefore(barrier) {
		l.store(l.record.replaceFile)
	}
	return nil
}

// Table names one of the two tables of a member.
type Table string

// The tables.
const (
	Remembered Table = "remembered"
	Scanned    Table = "scanned"
)

// ReadTable fills p from the file of a table, and returns the length of the file. The error is fs.ErrNotExist unless
// the table belongs to the barrier.
func (l *Store) ReadTable(table Table, barrier string, p []byte, off int64) (length int64, err error) {
	missing := fmt.Errorf("table %q at the barrier %s: %w", table, barrier, fs.ErrNotExist)
	path, known := map[Table]string{Remembered: l.cfg.Remembered, Scanned: l.cfg.Scanned}[table]
	if !known {
		return 0, missing
	}
	file, err := l.cfg.FS.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	if h, ok := readHeader(io.NewSectionReader(file, 0, headerSize)); !ok || h.barrier != barrier {
		return 0, missing
	}
	n, _ := file.ReadAt(p, off) // a bad sector must not stop the scrub, so the Reader gets it as a damaged frame
	clear(p[n:])
	return file.Size()
}
