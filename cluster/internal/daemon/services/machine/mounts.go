package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"mars/internal/format/servicespec"
	"mars/internal/sys/mounttable"
)

// mount is a mounted file system. Its zero value stands for none.
type mount struct{ mounttable.Mount }

type mountTable struct{ mounttable.Table }

func (h *host) readMounts() (mountTable, error) {
	table, err := mounttable.Read(h.procDir)
	return mountTable{table}, err
}

// at returns the top mount on a directory.
func (t mountTable) at(point string) mount {
	m, _ := t.At(point)
	return mount{m}
}

// writableOf returns a mount through which the file system of a block device can be changed.
func (t mountTable) writableOf(device string) mount {
	number := deviceNumber(device)
	return t.last(func(m mount) bool { return number != 0 && m.Device == number && !m.ReadOnly() })
}

func (t mountTable) last(matches func(mount) bool) mount {
	m, _ := t.Last(func(m mounttable.Mount) bool { return matches(mount{m}) })
	return mount{m}
}

func (m mount) exists() bool { return m.Point != "" }

// isOn reports whether the mount is on the device of that number. For btrfs only the source tells.
func (m mount) isOn(number uint64) bool {
	return number != 0 && (m.Device == number || deviceNumber(m.Source) == number)
}

// deviceNumber returns the number of a device; 0 if there is none.
func deviceNumber(path string) uint64 {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0
	}
	return uint64(st.Rdev)
}

// process is a process ID.
type process int

func (p process) String() string {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", int(p)))
	return fmt.Sprintf("the process %d (%s)", int(p), strings.TrimSpace(string(name)))
}

func (p process) kill() { _ = unix.Kill(int(p), unix.SIGKILL) } // it may have ended

// users returns the processes that have a file or their directory on the mount, except for systemd and marsd. It sends no
// request to the file system, which may have failed.
func (m mount) users() (list []process) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		if pid <= 1 || pid == os.Getpid() {
			continue
		}
		links, _ := filepath.Glob(dir + "/fd/*")
		links = append(links, dir+"/cwd", dir+"/root", dir+"/exe")
		if slices.ContainsFunc(links, m.has) {
			list = append(list, process(pid))
		}
	}
	return list
}

// has reports whether a link of /proc leads into the mount. Its text alone could also mean a path in a container.
func (m mount) has(link string) bool {
	if path, err := os.Readlink(link); err != nil || !servicespec.IsWithin(path, m.Point) {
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
