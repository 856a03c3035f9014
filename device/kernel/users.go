package kernel

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
	"mars/internal/sys/wait"
)

// Users are the known users of a block device.
type Users struct {
	Mounts  []Mount  // mounted file systems in all mount namespaces, each once
	Holders []string // devices on top of it: dm, md, loop
	Targets []string // NVMe and SCSI targets of the kernel that export it
	Swap    bool     // a swap area is on it, also through a file system or a holder
	Openers []Opener // processes that have the device itself open
	Writing bool     // it is closed, but the kernel still writes cached data
	Hidden  bool     // an exclusive user that the kernel does not list: a file system after umount -l, or its journal
}

// Mount is a mounted file system.
type Mount struct {
	Point  string
	FSType string
	Flags  string // mount options as in /proc/mounts
	PID    int    // a process of the mount namespace that has Point; 0: that of this process

	dev uint64
}

// Opener is a local process that has the device open.
type Opener struct {
	PID  int
	Name string
}

// Count returns the open count: one for each mounted file system, holder, target, swap area and opening process, one
// if the kernel still writes, and one for a hidden user.
func (u Users) Count() int {
	n := len(u.Mounts) + len(u.Holders) + len(u.Targets) + len(u.Openers)
	if u.Swap {
		n++
	}
	if u.Writing {
		n++
	}
	if u.Hidden {
		n++
	}
	return n
}

// StillWrites is the text of Users.String if only the kernel uses the device.
const StillWrites = "closed, but the kernel still writes"

// String lists the users.
func (u Users) String() string {
	var s []string
	if u.Swap { // first, because the condition swap-on-device looks for it in a text that can be shortened
		s = append(s, "swap area")
	}
	for _, m := range u.Mounts {
		s = append(s, fmt.Sprintf("mounted on %s (%s)", m.Point, m.FSType))
	}
	for _, h := range u.Holders {
		s = append(s, "held by "+h)
	}
	for _, t := range u.Targets {
		s = append(s, "exported by "+t)
	}
	for _, o := range u.Openers {
		s = append(s, fmt.Sprintf("open in %s (process %d)", o.Name, o.PID))
	}
	if u.Writing {
		s = append(s, StillWrites)
	}
	if u.Hidden {
		s = append(s, "held by a user that the kernel does not list (a file system after umount -l?)")
	}
	return strings.Join(s, ", ")
}

// files reads what the kernel shows about block devices. Tests use other directories.
type files struct {
	sys, proc, dev string

	exe         string           // this program
	claimants   sync.Map         // PIDs of our claimants, which do not count as users
	loopSources sync.Map         // *loopSource, by the name of the loop device
	lookups     wait.CallTimeout // of the paths of targets
}

func kernelFiles() *files {
	return &files{sys: "/sys", proc: "/proc", dev: "/dev", exe: "/proc/self/exe"}
}

// disk is a block device with its partitions.
type disk struct {
	name    string              // nbd3
	numbers map[uint64]struct{} // device numbers, partitions included
	names   map[string]struct{} // nbd3, nbd3p1
}

// disk returns the device numbers and names of a disk and its partitions.
func (f *files) disk(name string) (disk, error) {
	d := disk{name: name, numbers: make(map[uint64]struct{}), names: map[string]struct{}{name: {}}}
	dir := filepath.Join(f.sys, "block", name)
	no, err := readDev(filepath.Join(dir, "dev"))
	if err != nil {
		return d, err
	}
	d.numbers[no] = struct{}{}
	parts, _ := filepath.Glob(filepath.Join(dir, name+"p*", "dev"))
	for _, p := range parts {
		if no, err := readDev(p); err == nil {
			d.numbers[no] = struct{}{}
			d.names[filepath.Base(filepath.Dir(p))] = struct{}{}
		}
	}
	return d, nil
}

func readDev(path string) (uint64, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return parseDev(strings.TrimSpace(string(b)))
}

func parseDev(s string) (uint64, error) {
	major, minor, ok := strings.Cut(s, ":")
	a, err1 := strconv.ParseUint(major, 10, 32)
	b, err2 := strconv.ParseUint(minor, 10, 32)
	if !ok || err1 != nil || err2 != nil {
		return 0, fmt.Errorf("%q is not a device number", s)
	}
	return unix.Mkdev(uint32(a), uint32(b)), nil
}

// UsersOf returns the users of any disks of this machine, such as nbd0 and dm-3, by their names. It does not find the
// users that only a claim shows (Users.Hidden).
func UsersOf(names ...string) map[string]Users { return kernelFiles().Users(names) }

// Users returns the users of each device. Processes that this one may not inspect are left out.
func (f *files) Users(devices []string) map[string]Users {
	var disks []disk
	for _, name := range devices {
		if d, err := f.disk(name); err == nil {
			disks = append(disks, d)
		}
	}
	result := make(map[string]Users, len(disks))
	for name, u := range f.users(disks) {
		u.Writing = u.Count() == 0 && f.InFlight(name) > 0
		result[name] = *u
	}
	return result
}

func (f *files) users(disks []disk) map[string]*Users {
	out := make(map[string]*Users, len(disks))
	for _, d := range disks {
		u := &Users{Holders: f.holders(d)}
		out[d.name] = u
	}
	f.swaps(disks, out)
	f.loops(disks, out)
	f.targets(disks, out)
	seen := make(map[string]bool) // mount namespaces
	self := strconv.Itoa(os.Getpid())
	entries, err := os.ReadDir(f.proc)
	if err != nil {
		return out
	}
	f.mounts(filepath.Join(f.proc, "self"), seen, disks, out)
	for _, e := range entries {
		if c := e.Name()[0]; c < '1' || c > '9' {
			continue
		}
		dir := filepath.Join(f.proc, e.Name())
		f.mounts(dir, seen, disks, out)
		if _, ours := f.claimants.Load(e.Name()); !ours && e.Name() != self {
			f.openers(dir, e.Name(), disks, out)
		}
	}
	return out
}

func (f *files) holders(d disk) (list []string) {
	for name := range d.names {
		dir := filepath.Join(f.sys, "block", d.name)
		if name != d.name {
			dir = filepath.Join(f.sys, "block", d.name, name)
		}
		for _, holder := range linux.BlockDevice(dir).Holders() {
			list = append(list, holder.Name())
		}
	}
	return list
}

// diskOf returns the disk that a path below /dev belongs to, or nil.
func (f *files) diskOf(path string, disks []disk) *disk {
	base := filepath.Base(path)
	for i := range disks {
		if _, ok := disks[i].names[base]; ok && filepath.Dir(path) == f.dev {
			return &disks[i]
		}
	}
	var st unix.Stat_t
	if !strings.HasPrefix(path, f.dev+"/") || unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return nil
	}
	return byNumber(uint64(st.Rdev), disks)
}

func byNumber(no uint64, disks []disk) *disk {
	for i := range disks {
		if _, ok := disks[i].numbers[no]; ok {
			return &disks[i]
		}
	}
	return nil
}

func (f *files) swaps(disks []disk, out map[string]*Users) {
	b, err := os.ReadFile(filepath.Join(f.proc, "swaps"))
	if err != nil {
		return
	}
	for line := range strings.Lines(string(b)) {
		if fields := strings.Fields(line); len(fields) > 1 && filepath.IsAbs(fields[0]) {
			for _, d := range disks {
				out[d.name].Swap = out[d.name].Swap || f.stores(d, linux.UnescapeMountPath(fields[0]))
			}
		}
	}
}

// stores reports whether a device or file lies on a disk, directly or through holders such as LVM and LUKS volumes.
func (f *files) stores(d disk, path string) bool {
	if f.diskOf(path, []disk{d}) != nil {
		return true
	}
	var st unix.Stat_t
	isFile := unix.Stat(path, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFREG
	if isFile && byNumber(st.Dev, []disk{d}) != nil {
		return true
	}
	return slices.ContainsFunc(f.holders(d), func(name string) bool {
		holder, err := f.disk(name)
		return err == nil && f.stores(holder, path)
	})
}

// fileSystem returns the device number of the file system that contains a file; 0 if there is none. If nbdfuse was
// killed, only the mount table contains it.
func (f *files) fileSystem(file string) uint64 {
	var st unix.Stat_t
	if unix.Stat(file, &st) == nil {
		return st.Dev
	}
	table, _ := linux.ReadMounts(filepath.Join(f.proc, "self"))
	m, _ := table.At(filepath.Dir(file))
	return m.Device
}

// backedBy reports whether the file of a loop device is on that file system.
func (f *files) backedBy(loop string, dev uint64) bool {
	fd, err := unix.Open(f.Node(loop), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	info, err := unix.IoctlLoopGetStatus64(fd)
	return err == nil && info.Device == dev
}

// mounts finds users in the mount namespace of a process, unless the namespace is in seen.
func (f *files) mounts(dir string, seen map[string]bool, disks []disk, out map[string]*Users) {
	ns, err := os.Readlink(filepath.Join(dir, "ns", "mnt"))
	if err != nil || seen[ns] {
		return
	}
	table, _ := linux.ReadMounts(dir)
	if len(table) == 0 { // the process has ended
		return
	}
	seen[ns] = true
	pid, _ := strconv.Atoi(filepath.Base(dir)) // 0 for self
	for _, m := range table {
		d := byNumber(m.Device, disks)
		if d == nil { // btrfs uses device numbers of its own
			d = f.diskOf(m.Source, disks)
		}
		if d != nil {
			out[d.name].addMount(m, pid)
		}
	}
}

// addMount counts a file system once, however often it is mounted.
func (u *Users) addMount(m linux.Mount, pid int) {
	for _, have := range u.Mounts {
		if have.dev == m.Device {
			return
		}
	}
	flags := m.Options + "," + m.SuperOptions
	u.Mounts = append(u.Mounts, Mount{Point: m.Point, FSType: m.Type, Flags: flags, PID: pid, dev: m.Device})
}

func (f *files) openers(dir, pid string, disks []disk, out map[string]*Users) {
	entries, err := os.ReadDir(filepath.Join(dir, "fd"))
	if err != nil {
		return
	}
	counted := make(map[string]bool)
	for _, e := range entries {
		fd := filepath.Join(dir, "fd", e.Name())
		target, err := os.Readlink(fd)
		// A device node can be anywhere: a container has its own /dev. A target that is not a path is not a device node
		// (socket:[1]).
		if err != nil || !strings.HasPrefix(target, "/") || strings.HasPrefix(target, f.dev+"/pts/") || target == f.dev+"/null" {
			continue
		}
		var st unix.Statx_t // avoids a request to the server of a network file system
		if unix.Statx(unix.AT_FDCWD, fd, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
			continue
		}
		d := byNumber(unix.Mkdev(st.Rdev_major, st.Rdev_minor), disks)
		if d == nil || counted[d.name] {
			continue
		}
		counted[d.name] = true
		n, _ := strconv.Atoi(pid)
		comm, _ := os.ReadFile(filepath.Join(dir, "comm"))
		out[d.name].Openers = append(out[d.name].Openers, Opener{n, strings.TrimSpace(string(comm))})
	}
}

// Backends returns the markers of the NBD devices, by index.
func (f *files) Backends() (map[int]string, error) {
	list, err := filepath.Glob(filepath.Join(f.sys, "block", "nbd*", "backend"))
	if err != nil {
		return nil, err
	}
	out := make(map[int]string, len(list))
	for _, path := range list {
		index, ok := nbdIndex(filepath.Base(filepath.Dir(path)))
		if !ok {
			continue
		}
		b, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the device has just been removed
		}
		if err != nil {
			return nil, err
		}
		out[index] = strings.TrimSpace(string(b))
	}
	return out, nil
}

// Marks is true from Linux 5.14 on, which shows the backend attribute.
func (f *files) Marks() bool { return !f.olderThan(5, 14) }

func (f *files) olderThan(major, minor int) bool {
	b, err := os.ReadFile(filepath.Join(f.proc, "sys", "kernel", "osrelease"))
	return err == nil && olderThan(string(b), major, minor)
}

// olderThan compares a kernel release. An unreadable one counts as new.
func olderThan(release string, major, minor int) bool {
	var a, b int
	if n, _ := fmt.Sscanf(release, "%d.%d", &a, &b); n != 2 {
		return false
	}
	return a < major || (a == major && b < minor)
}

// Boot returns the kernel's boot ID.
func (f *files) Boot() string {
	b, _ := os.ReadFile(filepath.Join(f.proc, "sys", "kernel", "random", "boot_id"))
	return strings.TrimSpace(string(b))
}

// nbdIndex returns N for the device name nbdN.
func nbdIndex(name string) (int, bool) {
	s, ok := strings.CutPrefix(name, "nbd")
	n, err := strconv.Atoi(s)
	return n, ok && err == nil && n >= 0 && s == strconv.Itoa(n)
}

// InFlight returns the number of requests that the block layer waits for, including those that wait for a connection.
func (f *files) InFlight(name string) int {
	b, err := os.ReadFile(filepath.Join(f.sys, "block", name, "inflight"))
	if err != nil {
		return 0
	}
	sum := 0
	for s := range strings.FieldsSeq(string(b)) {
		n, _ := strconv.Atoi(s)
		sum += n
	}
	return sum
}

// Get returns an attribute of a disk in sysfs; "" if there is none.
func (f *files) Get(name, attr string) string {
	b, _ := os.ReadFile(filepath.Join(f.sys, "block", name, attr))
	return strings.TrimSpace(string(b))
}

// Set writes an attribute of a disk in sysfs.
func (f *files) Set(name, attr, value string) error {
	return os.WriteFile(filepath.Join(f.sys, "block", name, attr), []byte(value), 0o644)
}

// Node returns the path of a device.
func (f *files) Node(name string) string { return filepath.Join(f.dev, name) }
