package control

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/sys/vfs"
)

// treeFault returns why the tree in root cannot be written, if a reason is known. marsd notes it in its lock file.
// If marsd has not written there lately, the state of the file system tells. A test write would hang on a disk that
// hangs.
func treeFault(root string, d *status.Daemon) message.Message {
	if m := d.Measured; d.Locked && m != nil && m.Age <= status.FreshAge/2 {
		return m.TreeFault
	}
	if readOnly(mountsOf(), ResolveDisk(root)) {
		return message.DescribeTreeFault(vfs.OS, root, syscall.EROFS)
	}
	if used, _ := vfs.UsedInodes(vfs.OS, root); used == 100 {
		return message.DescribeTreeFault(vfs.OS, root, syscall.ENOSPC)
	}
	if d.Locked && d.Measured != nil {
		return d.Measured.TreeFault
	}
	return message.Message{}
}

// readOnly reports whether dir is on a read-only mount. After an error, ext4 shows emergency_ro beside rw.
func readOnly(mounts []status.Mount, dir string) bool {
	var at status.Mount
	for _, m := range mounts { // a later mount hides an earlier one
		if rel, err := filepath.Rel(m.Point, dir); err == nil && filepath.IsLocal(rel) && len(m.Point) >= len(at.Point) {
			at = m
		}
	}
	return slices.ContainsFunc(strings.Split(at.Flags, ","), func(flag string) bool { return flag == "ro" || flag == "emergency_ro" })
}
