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
	"mars/internal/sys/procfd"
)

// mount is a line of /proc/self/mountinfo.
type mount struct {
	id       string
	device   string // MAJOR:MINOR
	point    string
	source   string
	readOnly bool
}

type mountTable []mount

func readMounts(path string) (table mountTable, err error) {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		ofMount, ofFilesystem, _ := strings.Cut(line, " - ")
		f, rest := strings.Split(ofMount, " "), strings.Split(ofFilesystem, " ")
		if len(f) < 6 || len(rest) < 2 {
			continue
		}
		table = append(table, mount{
			id: f[0], device: f[2], point: procfd.UnescapeMountPath(f[4]),
			source: procfd.UnescapeMountPath(rest[1]), readOnly: strings.HasPrefix(f[5], "ro"),
		})
	}
	return table, err
}

// at returns the top mount on a directory.
func (t mountTable) at(point string) mount {
	return t.last(func(m mount) bool { return m.point == point })
}

// writableOf returns a mount through which the file system of a block device can be changed.
func (t mountTable) writableOf(device string) mount {
	number := deviceNumber(device)
	return t.last(func(m mount) bool { return m.device == number && !m.readOnly })
}

func (t mountTable) last(matches func(mount) bool) mount {
	for _, m := range slices.Backward(t) {
		if matches(m) {
			return m
		}
	}
	return mount{}
}

func (m mount) exists() bool { return m.id != "" }

// isOn reports whether the mount is on the device of that number. For btrfs only the source tells.
func (m mount) isOn(number string) bool {
	return number != "" && (m.device == number || deviceNumber(m.source) == number)
}

// deviceNumber returns MAJOR:MINOR of a device; "" if there is none.
func deviceNumber(path string) string {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil || st.Rdev == 0 {
		return ""
	}
	return fmt.Sprintf("%d:%d", unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev)))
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
	if path, err := os.Readlink(link); err != nil || !servicespec.IsWithin(path, m.point) {
		return false
	}
	fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	info, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	return strings.Contains(string(info), "\nmnt_id:\t"+m.id+"\n")
}
