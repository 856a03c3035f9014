package sandbox

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
)

// scratchDirs are replaced by empty ones, because the sockets in them lead to the daemons of the machine.
var scratchDirs = []string{"/run", "/tmp", "/var/tmp"}

// isolate turns the new namespaces of the first process into a sandbox.
func isolate(job Job) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	keepFilesFromPrograms()
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // a container can refuse it

	nodes, err := deviceNodes(job.Devices)
	if err != nil {
		return err
	}
	programs, err := openPrograms(job.Steps)
	if err != nil {
		return err
	}
	// First, because resolve can hang on a failed disk, and the mounts of production must not stay pinned then.
	if err := detachMounts(nil); err != nil {
		return err
	}
	hidden := resolve(job.Hide)
	if err := detachMounts(hidden); err != nil {
		return err
	}
	if err := hide(hidden); err != nil {
		return err
	}
	if err := makeDev(nodes); err != nil {
		return fmt.Errorf("make /dev: %w", err)
	}
	if err := restorePrograms(programs); err != nil {
		return err
	}
	if err := raiseLoopback(); err != nil {
		return fmt.Errorf("bring up the loopback interface: %w", err)
	}
	return nil
}

// keepFilesFromPrograms lets programs inherit only the standard streams.
func keepFilesFromPrograms() {
	entries, _ := os.ReadDir("/proc/self/fd") // it has just been mounted
	for _, e := range entries {
		if fd, _ := strconv.Atoi(e.Name()); fd > unix.Stderr {
			unix.CloseOnExec(fd)
		}
	}
}

// resolve returns the paths that exist, without symlinks. It leaves out the devices, which the new /dev lacks anyway.
func resolve(paths []string) (resolved []string) {
	for _, path := range paths {
		if real, err := filepath.EvalSymlinks(path); err == nil && !isWithin(real, "/dev") {
			resolved = append(resolved, real)
		}
	}
	return resolved
}

func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// systemMounts stay, whatever their device is, because no program could run without them.
var systemMounts = []string{"/", "/usr", "/var"}

// detachMounts removes the copies of the mounts that MARS could serve, and of those within some directories. A copy
// would not only show the data: it would keep the device in use, and so prevent a handover.
func detachMounts(dirs []string) error {
	isUnwanted := func(m linux.Mount) bool {
		isHidden := slices.ContainsFunc(dirs, func(dir string) bool { return isWithin(m.Point, dir) })
		return !slices.Contains(systemMounts, m.Point) && (isHidden || mayBeServed(m))
	}
	for {
		table, err := linux.ReadMounts(linux.OwnMounts)
		if err != nil {
			return err
		}
		var failure error
		detached := false
		for _, m := range slices.Backward(table) {
			if !isUnwanted(m) {
				continue
			}
			if err := unix.Unmount(m.Point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
				failure = fmt.Errorf("unmount %s: %w", m.Point, err)
				continue
			}
			detached = true
		}
		if !detached { // otherwise a mount can have appeared that another one has covered
			return failure
		}
	}
}

// mayBeServed reports whether a mount is on a device of the kinds that marsd makes, or belongs to such a device.
func mayBeServed(m linux.Mount) bool {
	switch {
	case m.Type == "squashfs" || m.Type == "erofs": // images of programs
		return false
	case strings.HasPrefix(m.Type, "fuse"):
		return m.Source == "nbdfuse" || m.Type == "fuse.nbdfuse"
	}
	number := m.Device
	var source unix.Stat_t
	if unix.Major(number) == 0 && isWithin(m.Source, "/dev") && unix.Stat(m.Source, &source) == nil { // btrfs
		number = uint64(source.Rdev)
	}
	return restsOnServed(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number)))
}

// restsOnServed follows a device in sysfs through LVM, LUKS and RAID. A partition has the prefix of its disk.
func restsOnServed(link string) bool {
	dir, err := filepath.EvalSymlinks(link)
	if err != nil {
		return false
	}
	for _, prefix := range []string{"nbd", "ublkb", "loop"} {
		if strings.HasPrefix(filepath.Base(dir), prefix) {
			return true
		}
	}
	return slices.ContainsFunc(linux.BlockDevice(dir).Lower(), func(lower linux.BlockDevice) bool { return restsOnServed(string(lower)) })
}

// hide covers the scratch directories and some paths.
func hide(paths []string) error {
	for _, dir := range resolve(scratchDirs) {
		if err := mountEmpty(dir, "mode=1777"); err != nil {
			return err
		}
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case err != nil: // it is covered already
			continue
		case info.IsDir():
			err = mountEmpty(path, "mode=755")
		default:
			err = unix.Mount(os.DevNull, path, "", unix.MS_BIND, "")
		}
		if err != nil {
			return fmt.Errorf("hide %s: %w", path, err)
		}
	}
	return nil
}

func mountEmpty(dir, options string) error {
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID, options); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", dir, err)
	}
	return nil
}

// node is an entry of /dev.
type node struct {
	path   string
	mode   uint32
	number uint64
}

// deviceNodes returns the harmless devices of the machine, and those of a job.
func deviceNodes(devices map[string]string) (nodes []node, err error) {
	for name, minor := range map[string]uint32{"null": 3, "zero": 5, "full": 7, "random": 8, "urandom": 9} {
		nodes = append(nodes, node{"/dev/" + name, unix.S_IFCHR | 0o666, unix.Mkdev(1, minor)})
	}
	for path, device := range devices {
		var st unix.Stat_t
		if err := unix.Stat(device, &st); err != nil {
			return nil, fmt.Errorf("find the device %s: %w", device, err)
		}
		nodes = append(nodes, node{path, unix.S_IFBLK | 0o600, uint64(st.Rdev)})
	}
	return nodes, nil
}

func makeDev(nodes []node) error {
	defer unix.Umask(0o022)
	unix.Umask(0)
	if err := mountEmpty("/dev", "mode=755"); err != nil {
		return err
	}
	for _, n := range nodes {
		if err := os.MkdirAll(filepath.Dir(n.path), 0o755); err != nil {
			return err
		}
		if err := unix.Mknod(n.path, n.mode, int(n.number)); err != nil {
			return err
		}
	}
	for name, fd := range map[string]string{"fd": "", "stdin": "/0", "stdout": "/1", "stderr": "/2"} {
		if err := os.Symlink("/proc/self/fd"+fd, "/dev/"+name); err != nil {
			return err
		}
	}
	return os.Mkdir("/dev/shm", os.ModeSticky|0o777)
}

// openPrograms opens the programs of some steps, because they can be in a directory that is about to be hidden.
func openPrograms(steps []Step) (programs []*os.File, err error) {
	for _, step := range steps {
		if len(step.Program) == 0 {
			continue
		}
		file, err := os.Open(step.Program[0])
		if err != nil {
			return nil, err
		}
		programs = append(programs, file)
	}
	return programs, nil
}

// restorePrograms copies the programs that are hidden now to their former paths.
func restorePrograms(programs []*os.File) error {
	for _, file := range programs {
		if err := restoreProgram(file); err != nil {
			return fmt.Errorf("provide %s: %w", file.Name(), err)
		}
	}
	return nil
}

func restoreProgram(file *os.File) error {
	defer file.Close()
	if _, err := os.Lstat(file.Name()); err == nil {
		return nil
	}
	content, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file.Name()), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file.Name(), content, 0o755)
}

func raiseLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, request)
}
