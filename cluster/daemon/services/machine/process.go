package machine

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/format/conf"
	"mars/internal/sys/linux"
)

// process is a process ID. Its methods read /proc, and give zero values for a process that has ended.
type process int

func (p process) String() string {
	return fmt.Sprintf("the process %d (%s)", int(p), strings.Join(printableLines(p.read("comm")), " "))
}

func (p process) path(name string) string { return fmt.Sprintf("/proc/%d/%s", int(p), name) }

func (p process) read(name string) string {
	text, _ := os.ReadFile(p.path(name))
	return string(text)
}

func (p process) kill() { _ = unix.Kill(int(p), unix.SIGKILL) } // it may have ended

// The fields of /proc/PID/stat, counted from 1, and its unit of time.
const (
	statState     = 3 // the first one after the name
	statParent    = 4
	statStartTime = 22
	clockTick     = 10 * time.Millisecond
)

func (p process) stat(field int) int64 {
	text := p.read("stat")
	fields := strings.Fields(text[strings.LastIndex(text, ")")+1:])
	if len(fields) <= field-statState {
		return 0
	}
	value, _ := strconv.ParseInt(fields[field-statState], 10, 64)
	return value
}

// startTime returns the uptime at which the process began.
func (p process) startTime() time.Duration { return time.Duration(p.stat(statStartTime)) * clockTick }

// lineage returns the process and its ancestors, except for init.
func (p process) lineage() (list []process) {
	for ; p > 1 && !slices.Contains(list, p); p = process(p.stat(statParent)) {
		list = append(list, p)
	}
	return list
}

// units returns the names in the paths of its control groups, among which is the unit of systemd that it runs in.
func (p process) units() []string {
	return strings.FieldsFunc(p.read("cgroup"), func(r rune) bool { return r == '/' || r == '\n' })
}

// isInContainer reports whether the process has another PID namespace than marsd.
func (p process) isInContainer() bool {
	own, _ := os.Readlink(process(os.Getpid()).path("ns/pid"))
	namespace, err := os.Readlink(p.path("ns/pid"))
	return err == nil && namespace != own
}

// hasSocket ignores the standard streams, which lead to the journal or to sshd.
func (p process) hasSocket() bool {
	links, _ := filepath.Glob(p.path("fd/*"))
	return slices.ContainsFunc(links, func(link string) bool {
		fd, _ := strconv.Atoi(filepath.Base(link))
		target, _ := os.Readlink(link)
		return fd > unix.Stderr && strings.HasPrefix(target, "socket:")
	})
}

// mayMount reports whether the process has the capability to mount and unmount.
func (p process) mayMount() bool {
	_, rest, _ := strings.Cut(p.read("status"), "\nCapPrm:")
	var permitted uint64
	_, _ = fmt.Sscanf(rest, "%x", &permitted) // the process may have ended
	return permitted&(1<<unix.CAP_SYS_ADMIN) != 0
}

func allProcesses() (list []process) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		list = append(list, process(pid))
	}
	return list
}

// searchLimit bounds a search of /proc, which can block at a process that waits for a hanging device.
const searchLimit = 3 * time.Second

// users returns the processes that use the file system of a mount, through any mount in any namespace, except for
// systemd and marsd. It sends no request to the file system, which may have failed. At searchLimit it returns those
// that it has found.
func (t mountTable) users(ctx context.Context, of mount) (list []process) {
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	all := allProcesses()
	found := make(chan process, len(all))
	go t.search(all, of, found)
	for {
		select {
		case p, isOpen := <-found:
			if !isOpen {
				return list
			}
			list = append(list, p)
		case <-ctx.Done():
			return list
		}
	}
}

// search reads the memory maps last, because only they can block.
func (t mountTable) search(all []process, of mount, found chan<- process) {
	defer close(found)
	var others []process
	ownNamespace, _ := os.Readlink(filepath.Join(linux.OwnMounts, "ns/mnt"))
	mountsIn := map[string][]mount{ownNamespace: t.sharing(of)}
	for _, p := range all {
		namespace, err := os.Readlink(p.path("ns/mnt"))
		if err != nil || p <= 1 || int(p) == os.Getpid() {
			continue
		}
		if _, isKnown := mountsIn[namespace]; !isKnown {
			table, _ := linux.ReadMounts(p.path("")) // the process may have ended
			mountsIn[namespace] = mountTable{table}.sharing(of)
		}
		if p.holdsOneOf(mountsIn[namespace]) {
			found <- p
		} else {
			others = append(others, p)
		}
	}
	for _, p := range others {
		if p.mapsFileOf(of) {
			found <- p
		}
	}
}

// holdsOneOf reports whether the process has a file, its program or its directory on one of some mounts.
func (p process) holdsOneOf(mounts []mount) bool {
	if len(mounts) == 0 {
		return false
	}
	links, _ := filepath.Glob(p.path("fd/*"))
	links = append(links, p.path("cwd"), p.path("root"), p.path("exe"))
	return slices.ContainsFunc(mounts, func(m mount) bool { return slices.ContainsFunc(links, m.has) })
}

// mapsFileOf reports whether the process has a file of a mount in its memory. That needs no open file.
func (p process) mapsFileOf(m mount) bool {
	const deviceField = 3
	device := fmt.Sprintf("%02x:%02x", unix.Major(m.Device), unix.Minor(m.Device))
	for line := range strings.Lines(p.read("maps")) {
		if fields := strings.Fields(line); m.exists() && len(fields) > deviceField && fields[deviceField] == device {
			return true
		}
	}
	return false
}

// has reports whether a link of /proc leads into the mount. Its text alone could also mean a path in a container.
func (m mount) has(link string) bool {
	if path, err := os.Readlink(link); err != nil || !conf.IsWithin(path, strings.TrimSuffix(m.Point, "/")) {
		return false
	}
	fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	info, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	return strings.Contains(string(info), "\nmnt_id:\t"+strconv.Itoa(m.ID)+"\n")
}
