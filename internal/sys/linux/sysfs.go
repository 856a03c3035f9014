package linux

import (
	"iter"
	"os"
	"path/filepath"
	"strings"
)

// Sysfs is where sysfs is mounted.
const Sysfs = "/sys"

// BlockDevice is the directory of a block device or a partition in sysfs. Of a device that is gone, its methods return
// nothing.
type BlockDevice string

// BackingFile returns the file of a loop device; "" for other devices.
func (d BlockDevice) BackingFile() string {
	text, _ := os.ReadFile(filepath.Join(string(d), "loop/backing_file"))
	return strings.TrimSpace(string(text))
}

// Holders returns the devices that are stacked on d.
func (d BlockDevice) Holders() []BlockDevice { return d.list("holders") }

// Lower returns the devices on which d is stacked.
func (d BlockDevice) Lower() []BlockDevice { return d.list("slaves") }

// Name returns the name of the device below /dev.
func (d BlockDevice) Name() string { return filepath.Base(string(d)) }

func (d BlockDevice) list(dir string) (devices []BlockDevice) {
	entries, _ := os.ReadDir(filepath.Join(string(d), dir))
	for _, entry := range entries {
		devices = append(devices, BlockDevice(filepath.Join(string(d), dir, entry.Name())))
	}
	return devices
}

// Loops lists the names of the loop devices that are in use, with their backing files. sysfs is the mount point.
func Loops(sysfs string) iter.Seq2[string, string] {
	return func(yield func(name, file string) bool) {
		dirs, _ := filepath.Glob(filepath.Join(sysfs, "block/loop*")) // the pattern is valid
		for _, dir := range dirs {
			loop := BlockDevice(dir)
			if file := loop.BackingFile(); file != "" && !yield(loop.Name(), file) {
				return
			}
		}
	}
}
