// Package disksample reads a bounded part of a disk, to tell whether the disk has data, and whose data that is.
//
// # Guarantees
//
//   - Take reads less than 80 MiB, in about 300 requests, whatever the size of the disk.
//   - It finds any data on a disk of up to 64 MiB, and in the first and the last MiB of a larger one. It skips the holes
//     of a file, so it also finds the data of a sparse file.
//
// # Non-guarantees
//
//   - Data that lies only between the sampled places of a large block device is not found.
//   - Two disks that were cloned from one template count as copies of each other until half of their data differs.
package disksample

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"mars/internal/format/signature"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// blockSize is the length of a Block, in bytes.
const blockSize = 4096

// maxBlocks limits the blocks of a Sample.
const maxBlocks = 512

const (
	window   = 256 << 10 // bytes that are searched for data at each place
	stripes  = 256       // places that are spread evenly
	endBytes = 1 << 20   // bytes at each end that are searched whole
)

// Sample has the signature of a disk, and the first block with data at each sampled place.
type Sample struct {
	Content signature.Content `json:"content"`
	Blocks  []Block           `json:"blocks"` // in ascending order
}

// Block identifies the content at an offset.
type Block struct {
	Off int64  `json:"off"`
	Sum uint64 `json:"sum,string"` // the first 8 bytes of its SHA-256
}

func sumOf(block []byte) uint64 {
	sum := sha256.Sum256(block)
	return binary.BigEndian.Uint64(sum[:])
}

// Take reads the sample of a file or a block device.
func Take(files vfs.FS, path string) (Sample, error) {
	disk, err := files.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return Sample{}, err
	}
	defer disk.Close()
	size, err := disk.Size()
	if err != nil {
		return Sample{}, err
	}
	s := Sample{Content: signature.Read(disk)}
	buf := make([]byte, window)
	var searched int64 // the end of the last window
	for _, off := range places(size) {
		off = max(skipHole(disk, off, size), off)
		if off >= size || off+window <= searched {
			continue
		}
		clear(buf) // the last window can be short
		if _, err := disk.ReadAt(buf, off); err != nil && !errors.Is(err, io.EOF) {
			return Sample{}, fmt.Errorf("read %s at %d: %w", path, off, err)
		}
		s.addFirstData(buf, off)
		searched = off + window
	}
	return s, nil
}

// places returns the offsets at which Take looks for data, in ascending order. They are dense near the beginning,
// because many programs fill a disk from there.
func places(size int64) (list []int64) {
	for off := int64(0); off < endBytes; off += window {
		list = append(list, off, max(0, size-endBytes)/blockSize*blockSize+off)
	}
	for off := int64(endBytes); off < size; off *= 2 {
		list = append(list, off)
	}
	step := max(window, size/stripes/blockSize*blockSize)
	for off := int64(0); off < size; off += step {
		list = append(list, off)
	}
	list = append(list, max(0, size-1)/blockSize*blockSize) // a last block that is short
	slices.Sort(list)
	return slices.Compact(list)
}

// skipHole returns the first block from off on that can have data; size if there is none.
func skipHole(disk vfs.File, off, size int64) int64 {
	file, hasDescriptor := disk.(vfs.Fd)
	if !hasDescriptor {
		return off
	}
	data, err := unix.Seek(int(file.Fd()), off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return size
	case err != nil: // a block device shows no holes
		return off
	}
	return data / blockSize * blockSize
}

// addFirstData adds the first block of a window that has data, and lies after the blocks of the sample.
func (s *Sample) addFirstData(data []byte, off int64) {
	for block := range slices.Chunk(data, blockSize) {
		isNew := s.IsEmpty() || off > s.Blocks[len(s.Blocks)-1].Off
		if isNew && !extent.AllZero(block) {
			s.Blocks = append(s.Blocks, Block{Off: off, Sum: sumOf(block)})
			return
		}
		off += blockSize
	}
}

// IsEmpty reports whether all sampled places have only zeroes.
func (s Sample) IsEmpty() bool { return len(s.Blocks) == 0 }

// Describe names the content of a disk that is not empty.
func (s Sample) Describe() string {
	if s.Content.Kind == "" {
		return "data of an unknown kind"
	}
	return s.Content.String()
}

// Mark returns a short text that changes with the sample, and with owner.
func (s Sample) Mark(owner string) string {
	sum := sha256.Sum256(fmt.Append(nil, owner, s.Content.ID, s.Blocks))
	return hex.EncodeToString(sum[:8])
}

// Check returns an error for a sample that Take cannot have returned.
func (s Sample) Check() error {
	if len(s.Blocks) > maxBlocks {
		return fmt.Errorf("a sample has %d blocks, and the limit is %d", len(s.Blocks), maxBlocks)
	}
	for _, b := range s.Blocks {
		if b.Off < 0 || b.Off%blockSize != 0 {
			return fmt.Errorf("a sample has a block at the offset %d", b.Off)
		}
	}
	return nil
}

// StemsFrom reports whether the sampled disk has an earlier content of a volume of size bytes: it has the same file
// system or partition table, and most of its sampled data is still there. Data after the end of the volume is left out,
// because a replica does not overwrite it.
func (s Sample) StemsFrom(volume io.ReaderAt, size int64) (bool, error) {
	if present := signature.Read(volume); present.Kind != s.Content.Kind || present.ID != s.Content.ID {
		return false, nil
	}
	var equal, different int
	block := make([]byte, blockSize)
	for _, b := range s.Blocks {
		if b.Off > size-blockSize {
			continue
		}
		if _, err := volume.ReadAt(block, b.Off); err != nil {
			return false, err
		}
		if sumOf(block) == b.Sum {
			equal++
		} else {
			different++
		}
	}
	return equal > different, nil
}
