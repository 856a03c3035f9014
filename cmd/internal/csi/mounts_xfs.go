package csi

import (
	"encoding/binary"
	"hash/crc32"
	"os"
)

// Offsets in the superblock of XFS.
const (
	xfsSectorSize = 102
	xfsInProgress = 126
	xfsChecksum   = 224
)

// wipeUnfinishedXFS removes the superblock that a killed mkfs.xfs has left. With it the device would count as
// formatted, but could never be mounted. mkfs.ext4 needs no such help: it writes its superblock last.
func wipeUnfinishedXFS(device string) error {
	f, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	block := make([]byte, 4096)
	if _, err := f.ReadAt(block, 0); err != nil {
		return err
	}
	sector := int(binary.BigEndian.Uint16(block[xfsSectorSize:]))
	if string(block[:4]) != "XFSB" || block[xfsInProgress] == 0 || sector < 512 || sector > len(block) {
		return nil
	}
	stored := binary.LittleEndian.Uint32(block[xfsChecksum:])
	clear(block[xfsChecksum : xfsChecksum+4])
	if crc32.Checksum(block[:sector], crc32.MakeTable(crc32.Castagnoli)) != stored {
		return nil // a damaged file system, which may hold data
	}
	clear(block)
	if _, err := f.WriteAt(block, 0); err != nil {
		return err
	}
	return f.Sync()
}
