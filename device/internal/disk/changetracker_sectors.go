package disk

import (
	"path/filepath"

	"mars/internal/format/blockquery"
	"mars/internal/sys/vfs"
)

// A ChangeTracker also knows the writes of its bitmap by sectors; see DirtyBitmap. It keeps them in memory, so they cost
// a write no I/O. A file has them from an orderly stop to the next start. After a crash only the granules are known.
//
// The file counts only while changeTableHeader.SectorsSaved is set. Version 0.5 drops that field when it opens the disk.

const (
	// sectorsSuffix follows the path of the table in that of the file.
	sectorsSuffix = "-sectors"
	// sectorsShare is how many times the file has to fit into the free space, which is short while a member is absent.
	sectorsShare = 16
)

// SaveSectors is called when nothing writes to the disk any more. If it fails, only the granules are known, as after a
// crash.
func (w *Writer) SaveSectors() {
	regions := w.cfg.Regions
	_ = regions.update(func(t *changeTable) []int {
		if regions.sectors == nil || !regions.writeSectors() {
			return nil
		}
		t.SectorsSaved = true
		return []int{0}
	})
}

// writeSectors reports whether the file is durable. mu is held.
func (w *ChangeTracker) writeSectors() bool {
	content := w.sectors.Encode()
	free, _, err := w.fs.FreeSpace(filepath.Dir(w.path))
	if err != nil || free < sectorsShare*int64(len(content)) {
		return false
	}
	return vfs.WriteFile(w.fs, w.path+sectorsSuffix, content, true) == nil
}

// loadSectors is called after the table was read.
func (w *ChangeTracker) loadSectors() {
	if w.table.SectorsSaved {
		content, _ := vfs.ReadFile(w.fs, w.path+sectorsSuffix, blockquery.MaxEncodedSectors) // Decode notices a missing part
		w.sectors = blockquery.DecodeSectors(content)
	}
}

// dropSavedSectors is called before the first write, which the file would lack. A table that cannot be written is removed
// before that write.
func (w *ChangeTracker) dropSavedSectors() {
	_ = w.update(func(t *changeTable) []int {
		if !t.SectorsSaved {
			return nil
		}
		t.SectorsSaved = false
		_ = w.fs.Remove(w.path + sectorsSuffix) // it only takes space
		return []int{0}
	})
}
