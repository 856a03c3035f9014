package linux

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// The code in mounts*.go reads the mount tables of Linux. It sends no request to a mounted file system, which may hang.

// OwnMounts is the directory of this process.
const OwnMounts = "/proc/self"

// Mount is an entry of a mount table; see proc_pid_mountinfo(5). Its paths are decoded.
type Mount struct {
	ID           int
	Device       uint64 // the number of the file system; btrfs and FUSE have numbers without a block device
	Root         string // the part of the file system that is mounted
	Point        string
	Type         string
	Source       string
	Options      string // of this mount, separated by commas
	SuperOptions string // of the file system, which all its mounts share
}

// MountTable has the mounts of one namespace. A later one covers an earlier one on the same directory.
type MountTable []Mount

// maxReads limits the attempts to read a table that keeps changing.
const maxReads = 10

// ReadMounts returns the table of the process with a directory such as Self. It leaves out each line that it cannot parse, so
// that one such line hides no other mount.
func ReadMounts(process string) (MountTable, error) {
	text, err := readStable(filepath.Join(process, "mountinfo"))
	if err != nil {
		return nil, err
	}
	var table MountTable
	for line := range strings.Lines(string(text)) {
		if m, ok := parse(line); ok {
			table = append(table, m)
		}
	}
	return table, nil
}

// readStable reads a file until two reads agree. Linux before 5.8 skips a line if another one is removed during a read.
func readStable(path string) (text []byte, err error) {
	for range maxReads {
		previous := text
		text, err = os.ReadFile(path)
		if err != nil || bytes.Equal(text, previous) {
			break
		}
	}
	return text, err
}

// parse reads one line of a table.
func parse(line string) (Mount, bool) {
	list, err := mountinfo.GetMountsFromReader(strings.NewReader(line), nil)
	if err != nil || len(list) == 0 || list[0].FSType == "" {
		return Mount{}, false
	}
	info := list[0]
	return Mount{
		ID: info.ID, Device: unix.Mkdev(uint32(info.Major), uint32(info.Minor)), Root: info.Root, Point: info.Mountpoint,
		Type: info.FSType, Source: info.Source, Options: info.Options, SuperOptions: info.VFSOptions,
	}, true
}

// At returns the top mount on a directory.
func (t MountTable) At(point string) (Mount, bool) {
	return t.Last(func(m Mount) bool { return m.Point == point })
}

// Last returns the last mount that matches.
func (t MountTable) Last(matches func(Mount) bool) (Mount, bool) {
	for _, m := range slices.Backward(t) {
		if matches(m) {
			return m, true
		}
	}
	return Mount{}, false
}
