package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"mars/device/internal/report"
)

// canPunch reports whether a punched hole frees its space and reads as zeroes. An image file is not probed before the
// first call, because the probe changes its times, and merely opening it must not look like an edit.
func (d *backing) canPunch() bool {
	if d.isImage() {
		d.zeroing.imageProbe.Do(d.probeImage)
	}
	return d.zeroing.punches
}

// probeImage punches a hole after the end of the file, where there is no data.
func (d *backing) probeImage() {
	end := (d.Size() + zeroAlign - 1) / zeroAlign * zeroAlign
	err := unix.Fallocate(d.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, end, zeroAlign)
	d.zeroing.punches = err == nil
}

// ProbeImages finds out how the image files can make ranges read as zeroes, so that no request has to. That changes
// their times.
func (d *Disk) ProbeImages() error {
	return eachImage(d, func(b *backing) error {
		return b.writing.Run(func() error {
			b.canPunch()
			return nil
		})
	})
}

// probeBlockDevice finds out how the block device can make ranges read as zeroes.
func (d *backing) probeBlockDevice() {
	var st unix.Stat_t
	if unix.Fstat(d.fd, &st) != nil {
		return
	}
	dir := sysfsDir(st.Rdev)
	discards := sysfsNumber(queueDir(dir)+"discard_max_bytes") > 0
	d.zeroing.writesZeroes = sysfsNumber(queueDir(dir)+"write_zeroes_max_bytes") > 0
	d.zeroing.punches = discards && d.zeroing.writesZeroes
	pool, zeroes := thinPool(st.Rdev)
	d.pool = pool
	if zeroes {
		d.trustDiscard()
	}
}

// TrustDiscard is called if discarded granules of the disk are known to read as zeroes. The kernel tells that only of
// thin volumes of device-mapper, and of disks that have an efficient command for writing zeroes.
func (d *Disk) TrustDiscard() { d.first.trustDiscard() }

func (d *backing) trustDiscard() {
	var st unix.Stat_t
	if !d.block || d.fd < 0 || unix.Fstat(d.fd, &st) != nil {
		return
	}
	dir := sysfsDir(st.Rdev)
	granule := max(sysfsNumber(queueDir(dir)+"discard_granularity"), zeroAlign)
	if d.zeroing.punches || sysfsNumber(queueDir(dir)+"discard_max_bytes") <= 0 || granule%zeroAlign != 0 {
		return
	}
	d.zeroing.granule, d.zeroing.granuleStart = granule, sysfsNumber(dir+"discard_alignment")%granule
}

func sysfsDir(dev uint64) string {
	return fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(dev), unix.Minor(dev))
}

// queueDir is the sysfs directory with the limits of a block device; a partition has those of its disk. dir is a
// symlink, and ".." is relative to its target.
func queueDir(dir string) string {
	if _, err := os.Stat(dir + "partition"); err == nil {
		return dir + "../queue/"
	}
	return dir + "queue/"
}

// sysfsNumber is the number in a sysfs file, 0 if there is none.
func sysfsNumber(path string) int64 {
	text, _ := os.ReadFile(path)
	n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n
}

func blkDiscard(fd int, off, length int64) error {
	span := [2]uint64{uint64(off), uint64(length)}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.BLKDISCARD, uintptr(unsafe.Pointer(&span))); errno != 0 {
		return errno
	}
	return nil
}

// thinPool is the pool of a thin volume of device-mapper, 0 for other block devices. zeroes: unallocated blocks of the
// volume always read as zeroes. They do not if the volume has an external origin, or if the pool does not zero the
// blocks that it allocates (lvchange --zero n).
func thinPool(dev uint64) (pool uint64, zeroes bool) {
	if _, err := os.Stat(sysfsDir(dev) + "dm"); err != nil {
		return 0, false
	}
	kind, args, err := dmTarget(dev, unix.DM_STATUS_TABLE_FLAG)
	if err != nil || kind != "thin" || len(args) < 2 {
		return 0, false
	}
	var major, minor uint32
	if n, _ := fmt.Sscanf(args[0], "%d:%d", &major, &minor); n != 2 {
		return 0, false
	}
	pool, origin := unix.Mkdev(major, minor), len(args) > 2
	kind, args, err = dmTarget(pool, unix.DM_STATUS_TABLE_FLAG)
	return pool, err == nil && kind == "thin-pool" && !origin && !slices.Contains(args, "skip_block_zeroing")
}

// DetectFullPool turns an error of the disk into ENOSPC if the thin pool is full: the page cache reports only an I/O
// error.
func (d *Disk) DetectFullPool(err error) error {
	if err == nil || report.NoSpace(err) || !slices.ContainsFunc(d.disks(), (*backing).poolIsFull) {
		return err
	}
	return fmt.Errorf("%w: the thin pool is full: %w", syscall.ENOSPC, err)
}

func (d *backing) poolIsFull() bool {
	if d.pool == 0 {
		return false
	}
	_, args, err := dmTarget(d.pool, 0) // ID USED/ALL of the metadata, USED/ALL of the data, ...
	if err != nil || len(args) < 3 {
		return false
	}
	used, all, _ := strings.Cut(args[2], "/")
	return used == all || slices.Contains(args, "out_of_data_space")
}

// dmTarget is the status of a device-mapper device that has one target; with DM_STATUS_TABLE_FLAG it is the table.
func dmTarget(dev uint64, flags uint32) (kind string, args []string, err error) {
	ctl, err := os.OpenFile("/dev/mapper/control", os.O_RDWR, 0)
	if err != nil {
		return "", nil, err
	}
	defer ctl.Close()
	var buf [4096]byte
	head := unix.DmIoctl{Version: [3]uint32{unix.DM_VERSION_MAJOR}, Data_size: uint32(len(buf)),
		Data_start: unix.SizeofDmIoctl, Flags: flags, Dev: dev}
	copy(buf[:], (*[unix.SizeofDmIoctl]byte)(unsafe.Pointer(&head))[:])
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, ctl.Fd(), unix.DM_TABLE_STATUS, uintptr(unsafe.Pointer(&buf))); errno != 0 {
		return "", nil, errno
	}
	if binary.NativeEndian.Uint32(buf[unsafe.Offsetof(head.Target_count):]) != 1 {
		return "", nil, errors.New("not one target")
	}
	start := binary.NativeEndian.Uint32(buf[unsafe.Offsetof(head.Data_start):])
	if int(start)+unix.SizeofDmTargetSpec > len(buf) {
		return "", nil, errors.New("no target in the answer")
	}
	spec := buf[start:]
	kind = text(spec[unsafe.Offsetof(unix.DmTargetSpec{}.Target_type):unix.SizeofDmTargetSpec])
	return kind, strings.Fields(text(spec[unix.SizeofDmTargetSpec:])), nil
}

// text is the part of p before the first NUL.
func text(p []byte) string {
	p, _, _ = bytes.Cut(p, []byte{0})
	return string(p)
}
