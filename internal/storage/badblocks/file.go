package badblocks

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// The file has two halves with the same content, so that neither a torn write nor a flipped bit loses it. Each half has
// a CRC-32C of its rest, which is a document in JSON, and blanks. The blanks let it change on a full file system.

const (
	fileVersion  = 1
	maxFileBytes = 64 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// document is the content of the file.
type document struct {
	Version int `json:"version"`
	State
	// Sums has the CRC-32C of what the disk has in missing sectors, by address.
	Sums map[int64]uint32 `json:"sums,omitempty"`
}

// withoutSums returns a copy without the sums of the sectors that overlap ranges.
func (d document) withoutSums(ranges extent.Ranges) document {
	kept := make(map[int64]uint32)
	for off, sum := range d.Sums {
		if !ranges.Overlaps(extent.Range{Off: off, Len: Sector}) {
			kept[off] = sum
		}
	}
	d.Sums = kept
	return d
}

// load reads the file. It repairs a damaged half, and makes durable what a killed process has written.
func load(cfg Config) (document, error) {
	empty := document{Version: fileVersion}
	content, err := vfs.ReadFile(cfg.FS, cfg.Path, maxFileBytes)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return empty, nil
	}
	if err != nil {
		return empty, fmt.Errorf("read the list of lost sectors: %w", err)
	}
	doc, err := decode(content)
	if err != nil {
		return empty, fmt.Errorf("read the list of lost sectors from %s: %w", cfg.Path, err)
	}
	_ = doc.save(cfg) // the file stays valid, and a file system that takes no writes must not keep the disk closed
	return doc, nil
}

// decode returns the document of the first intact half.
func decode(content []byte) (doc document, err error) {
	half := content[:len(content)/2]
	if !isSound(half) {
		half = content[len(content)/2:]
	}
	if !isSound(half) {
		return doc, errors.New("the file is damaged; leave the resource and join it again")
	}
	if err := json.Unmarshal(half[crc32.Size:], &doc); err != nil {
		return doc, err
	}
	if doc.Version != fileVersion {
		return doc, fmt.Errorf("the file has the format %d, and this release reads %d", doc.Version, fileVersion)
	}
	return doc, nil
}

func isSound(half []byte) bool {
	return len(half) > crc32.Size && binary.LittleEndian.Uint32(half) == crc32.Checksum(half[crc32.Size:], castagnoli)
}

func encodeHalf(text []byte, size int) []byte {
	half := bytes.Repeat([]byte{' '}, size)
	copy(half[crc32.Size:], text)
	binary.LittleEndian.PutUint32(half, crc32.Checksum(half[crc32.Size:], castagnoli))
	return half
}

// save makes d the content of the file, durably. A document without ranges has no file.
func (d document) save(cfg Config) (err error) {
	text, _ := json.Marshal(d) // numbers cannot fail
	needed := crc32.Size + len(text)
	old, _ := vfs.ReadFile(cfg.FS, cfg.Path, maxFileBytes) // a file that cannot be read is replaced
	switch {
	case d.isEmpty():
		err = vfs.RemoveDurably(cfg.FS, cfg.Path)
	case needed <= len(old)/2:
		err = overwrite(cfg, old, encodeHalf(text, len(old)/2))
	default:
		half := encodeHalf(text, (2*needed/Block+1)*Block)
		err = vfs.WriteFile(cfg.FS, cfg.Path, append(half, half...), true)
	}
	if err != nil {
		return fmt.Errorf("store the list of lost sectors: %w", err)
	}
	return nil
}

// overwrite replaces both halves of the file, which has the content old. One of them is intact at all times.
func overwrite(cfg Config, old, half []byte) error {
	f, err := cfg.FS.OpenFile(cfg.Path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := errors.Join(f.Datasync(), cfg.FS.SyncDir(filepath.Dir(cfg.Path))); err != nil { // old is durable now
		return err
	}
	order := []int{0, len(half)}
	if isSound(old[:len(half)]) {
		order = []int{len(half), 0}
	}
	for _, off := range order {
		if _, err := f.WriteAt(half, int64(off)); err != nil {
			return err
		}
		if err := f.Datasync(); err != nil {
			return err
		}
	}
	return nil
}
