package kernel

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mars/device/internal/ublk"
	"mars/internal/sys/linux"
)

// lookupTimeout limits the wait for the file system that has the path of a target.
const lookupTimeout = 2 * time.Second

// targets adds the NVMe and SCSI targets that export the disks.
func (f *files) targets(disks []disk, out map[string]*Users) {
	for _, t := range linux.ListTargets(f.sys) {
		if d := f.exportedDisk(t.Path, disks); d != nil {
			out[d.name].Targets = append(out[d.name].Targets, t.String())
		}
	}
}

// exportedDisk returns the disk that a target has opened by this path, or nil.
func (f *files) exportedDisk(path string, disks []disk) *disk {
	if d := f.diskOf(path, disks); d != nil {
		return d
	}
	var st unix.Stat_t
	var err error
	lookUp := func() { err = unix.Stat(path, &st) }
	if strings.HasPrefix(path, f.dev+"/") {
		lookUp()
	} else if !f.lookups.Do(lookupTimeout, lookUp) {
		return nil
	}
	switch {
	case errors.Is(err, unix.ENOENT): // Reserve removes the link to a device, and its users stay
		return f.diskOfResource(filepath.Base(path), disks)
	case err == nil && st.Mode&unix.S_IFMT == unix.S_IFBLK:
		return byNumber(uint64(st.Rdev), disks)
	}
	return nil
}

// diskOfResource returns the disk that was made for a Spec.Resource, or nil.
func (f *files) diskOfResource(resource string, disks []disk) *disk {
	for i := range disks {
		if strings.HasSuffix(f.origin(disks[i].name), "/"+resource) {
			return &disks[i]
		}
	}
	return nil
}

// origin returns the marker of a device, or its file of nbdfuse. Both end with the name of the resource.
func (f *files) origin(name string) string {
	if index, ok := deviceIndex(name); ok && index >= firstUblk {
		return ublk.Marker(index - firstUblk)
	}
	if file := f.Get(name, "loop/backing_file"); isExportFile(file) {
		return file
	}
	return f.Get(name, "backend")
}
