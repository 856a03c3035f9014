package notifier

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"

	"mars/internal/sys/vfs"
)

// A slot has a CRC-32 of the rest, a version, a sequence number, the length of its content, and that content.
const (
	slotVersion = 1
	slotSize    = 128 << 10
	slotHeader  = 4 + 4 + 8 + 4
	maxContent  = slotSize - slotHeader
)

// slotFile stores one value in a file of fixed size. It writes its two slots in turn and in place, so a write needs no
// free space, and a torn write leaves the previous value.
type slotFile struct {
	fs       vfs.FS
	path     string
	sequence uint64 // of the newest slot
}

// load returns the newest value; nil if there is none.
func (f *slotFile) load() (content []byte) {
	data, _ := vfs.ReadFile(f.fs, f.path, 2*slotSize) // an unreadable file counts as empty
	for ; len(data) >= slotSize; data = data[slotSize:] {
		if sequence, found := decodeSlot(data); sequence > f.sequence {
			f.sequence = sequence
			content = found
		}
	}
	return content
}

// decodeSlot returns the sequence number 0 for a slot that is not valid.
func decodeSlot(slot []byte) (sequence uint64, content []byte) {
	length := binary.LittleEndian.Uint32(slot[16:])
	if length > maxContent || binary.LittleEndian.Uint32(slot[4:]) != slotVersion {
		return 0, nil
	}
	slot = slot[:slotHeader+length]
	if binary.LittleEndian.Uint32(slot) != crc32.ChecksumIEEE(slot[4:]) {
		return 0, nil
	}
	return binary.LittleEndian.Uint64(slot[8:]), slot[slotHeader:]
}

// store makes a value of at most maxContent bytes durable.
func (f *slotFile) store(content []byte) error {
	file, err := f.open()
	if err != nil {
		return err
	}
	sequence := f.sequence + 1
	slot := binary.LittleEndian.AppendUint32(make([]byte, 4), slotVersion)
	slot = binary.LittleEndian.AppendUint64(slot, sequence)
	slot = binary.LittleEndian.AppendUint32(slot, uint32(len(content)))
	slot = append(slot, content...)
	binary.LittleEndian.PutUint32(slot, crc32.ChecksumIEEE(slot[4:]))
	if _, err = file.WriteAt(slot, int64(sequence%2)*slotSize); err == nil {
		err = file.Datasync()
	}
	if err == nil {
		f.sequence = sequence
	}
	return errors.Join(err, file.Close())
}

// open creates the file with all its blocks, unless it has them.
func (f *slotFile) open() (vfs.File, error) {
	info, err := f.fs.Lstat(f.path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() != 2*slotSize) {
		err = vfs.WriteFile(f.fs, f.path, make([]byte, 2*slotSize), true)
	}
	if err != nil {
		return nil, err
	}
	return f.fs.OpenFile(f.path, os.O_RDWR, 0)
}
