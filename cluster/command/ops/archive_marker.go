package ops

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"mars/internal/sys/vfs"
)

// This file finds the markers of unfinished restores, so that commands can warn of a disk that is only partly restored.
// A marker is a file beside each disk of a restore, or for a device in the cache directory. The code in archive*.go writes
// them.

// RestoreMarker is what a marker has, as JSON.
type RestoreMarker struct {
	Command    string // the words that matter
	At, Branch string
	Owner      string // the identities of the disks with commas between, or the first replica of a resource that version 0.4 has made
}

// maxSize is the size of the largest marker, in bytes.
const maxSize = 64 << 10

// readRestoreMarker returns the content of a marker. One that cannot be read has none.
func readRestoreMarker(path string) (c RestoreMarker) {
	text, err := vfs.ReadFile(vfs.OS, path, maxSize)
	if err != nil || json.Unmarshal(text, &c) != nil {
		return RestoreMarker{}
	}
	return c
}

// findRestoreMarker returns the path of a marker that names a disk; "" if there is none. The disk can have another name by now.
func findRestoreMarker(disk string) string {
	resolved, err := filepath.EvalSymlinks(disk)
	if err != nil {
		return ""
	}
	if isInDev(disk) && readRestoreMarker(restoreMarkerPath(disk)).Command != "" { // its identity can change with a boot
		return restoreMarkerPath(disk)
	}
	identity := diskIdentityOf(disk)
	for _, dir := range slices.Compact([]string{filepath.Dir(restoreMarkerPath(disk)), filepath.Dir(restoreMarkerPath(resolved))}) {
		entries, _ := os.ReadDir(dir) // the cache directory exists only after a restore
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			if strings.HasSuffix(path, suffix) && slices.Contains(strings.Split(readRestoreMarker(path).Owner, ","), identity) {
				return path
			}
		}
	}
	return ""
}

// restoreMarkerPath returns the path of the marker for a disk.
func restoreMarkerPath(disk string) string {
	if isInDev(disk) {
		return restoreCachePath(disk)
	}
	return disk + suffix
}

// restoreCachePath returns the path of the marker for something that has no directory of its own.
func restoreCachePath(name string) string {
	dir, _ := os.UserCacheDir() // without a home there is none
	return filepath.Join(cmp.Or(dir, "/var/cache"), "marsadm", url.PathEscape(name)+suffix)
}

const suffix = ".restoring"

// diskIdentityOf distinguishes a disk from a later one at the same path; "" if there is none. A device without a lasting
// name is another one after each boot.
func diskIdentityOf(path string) string {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_BTIME, &st) != nil {
		return ""
	} else if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return fmt.Sprint(st.Ino, st.Btime.Sec, st.Btime.Nsec)
	}
	read := func(names ...string) (text string) {
		for _, name := range names {
			content, _ := os.ReadFile(name) // each kind of device has only some of them
			text += strings.TrimSpace(string(content))
		}
		return text
	}
	dir := fmt.Sprintf("/sys/dev/block/%d:%d/", st.Rdev_major, st.Rdev_minor)
	if name := read(dir+"dm/uuid", dir+"wwid", dir+"device/wwid"); name != "" {
		return name
	}
	return dir + read("/proc/sys/kernel/random/boot_id", dir+"diskseq", dir+"../diskseq", dir+"start")
}

// isInDev reports whether a path is meant as a device. A file there would fill the memory.
func isInDev(path string) bool {
	return strings.HasPrefix(path, "/dev/") && !strings.HasPrefix(path, "/dev/shm/")
}
