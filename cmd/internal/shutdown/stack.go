package shutdown

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"mars/device/kernel"
	"mars/internal/sys/linux"
)

// stack is everything that depends on some block devices.
type stack struct {
	layers    []layer // from the bottom
	processes []linux.Process
}

func (s stack) empty() bool { return len(s.layers) == 0 && len(s.processes) == 0 }

// servesApplications reports whether the stack has more than unused mappings.
func (s stack) servesApplications() bool {
	return len(s.processes) > 0 || slices.ContainsFunc(s.layers, func(l layer) bool { return !l.isMapping })
}

func (s stack) String() string {
	var names []string
	for _, l := range s.layers {
		names = append(names, l.name)
	}
	for _, p := range s.processes {
		names = append(names, p.String())
	}
	return strings.Join(names, ", ")
}

// stackOn follows the users of the devices upwards, through mappings and through the files of file systems.
func stackOn(devices []string) (s stack) {
	below := make(storage)
	seen := slices.Clone(devices)
	for len(devices) > 0 {
		var holders []string
		users := kernel.UsersOf(devices...)
		for _, name := range devices {
			below.addDisk(name)
			holders = append(holders, users[name].Holders...)
			for _, m := range users[name].Mounts {
				below.addMount(m)
				s.layers = append(s.layers, mountLayer(m))
			}
		}
		devices = nil
		for _, name := range append(holders, below.loops()...) {
			if !slices.Contains(seen, name) {
				seen = append(seen, name)
				devices = append(devices, name)
				s.layers = append(s.layers, mappingLayer(name))
			}
		}
	}
	for _, path := range below.swapAreas() {
		s.layers = append(s.layers, swapLayer(path))
	}
	for _, t := range linux.ListTargets("/sys") {
		if below.has(t.Path) {
			s.layers = append(s.layers, targetLayer(t))
		}
	}
	s.processes = below.processes()
	return s
}

// storage is a set of block devices and file systems, by their device numbers.
type storage map[uint64]bool

// addDisk adds a disk and its partitions. A file system has the number of its device, also after umount -l.
func (s storage) addDisk(name string) {
	dir := filepath.Join("/sys/block", name)
	partitions, _ := filepath.Glob(filepath.Join(dir, name+"p*"))
	for _, device := range append(partitions, dir) {
		if number, ok := parseNumber(readLine(device+"/dev"), "%d:%d"); ok {
			s[number] = true
		}
	}
}

// addMount adds a file system with a number of its own, which only btrfs has.
func (s storage) addMount(m kernel.Mount) {
	if m.FSType != "btrfs" {
		return
	}
	point := m.Point
	if m.PID != 0 {
		point = fmt.Sprintf("/proc/%d/root%s", m.PID, point)
	}
	if number, ok := numberOf(point); ok {
		s[number] = true
	}
}

// has reports whether a path leads to one of the devices, or into one of the file systems.
func (s storage) has(path string) bool {
	number, ok := numberOf(path)
	return ok && s[number]
}

// numberOf returns the number of a block device, or that of the file system of another file. It does not ask the server
// of a network file system.
func numberOf(path string) (number uint64, ok bool) {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, unix.STATX_TYPE, &st) != nil {
		return 0, false
	}
	if st.Mode&unix.S_IFMT == unix.S_IFBLK {
		return unix.Mkdev(st.Rdev_major, st.Rdev_minor), true
	}
	return unix.Mkdev(st.Dev_major, st.Dev_minor), true
}

// parseNumber reads a device number. The format has a verb each for the major and the minor number.
func parseNumber(text, format string) (number uint64, ok bool) {
	var major, minor uint32
	_, err := fmt.Sscanf(text, format, &major, &minor)
	return unix.Mkdev(major, minor), err == nil
}

// loops returns the loop devices whose files are in the storage.
func (s storage) loops() (names []string) {
	for name, file := range linux.Loops(linux.Sysfs) {
		if s.has(file) {
			names = append(names, name)
		}
	}
	return names
}

func (s storage) swapAreas() (paths []string) {
	table, _ := os.ReadFile("/proc/swaps")
	for line := range strings.Lines(string(table)) {
		path := linux.UnescapeMountPath(strings.Fields(line)[0])
		if filepath.IsAbs(path) && s.has(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// processes returns those that keep the storage busy, except for systemd and marsd.
func (s storage) processes() (list []linux.Process) {
	dirs, _ := filepath.Glob("/proc/[1-9]*")
	for _, dir := range dirs {
		if !s.isOpenIn(dir) && !s.isMappedIn(dir) {
			continue
		}
		if p := processIn(dir); p.PID > 1 && !runsThisProgram(dir) {
			list = append(list, p)
		}
	}
	return list
}

// isOpenIn reports whether the process with this directory has a device, a file or a directory of the storage open.
func (s storage) isOpenIn(dir string) bool {
	files, _ := filepath.Glob(dir + "/fd/*")
	return slices.ContainsFunc(append(files, dir+"/cwd", dir+"/root", dir+"/exe"), s.has)
}

// isMappedIn reports whether the process has a device or a file of the storage in its memory, which needs no
// descriptor.
func (s storage) isMappedIn(dir string) bool {
	for line := range strings.Lines(readLine(dir + "/maps")) {
		f := strings.Fields(line) // ADDRESSES MODE OFFSET DEVICE INODE [PATH]
		if len(f) < 6 {
			continue
		}
		number, ok := parseNumber(f[3], "%x:%x")
		isFile := ok && s[number]
		isDevice := strings.HasPrefix(f[5], "/dev/") && s.has(f[5])
		if isFile || isDevice {
			return true
		}
	}
	return false
}

// runsThisProgram reports whether the process with this directory runs marsd, also a version that has been replaced.
func runsThisProgram(dir string) bool {
	own, _ := os.Executable()
	program, _ := os.Readlink(dir + "/exe")
	return strings.TrimSuffix(program, " (deleted)") == own
}

// readLine returns the content of a file of the kernel; "" if it is gone.
func readLine(path string) string {
	text, _ := os.ReadFile(path)
	return strings.TrimSpace(string(text))
}
