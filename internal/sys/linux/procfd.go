package linux

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// This file finds processes by their open files, in /proc.

// Process is a running program.
type Process struct {
	PID  int
	Name string
}

func (p Process) String() string { return fmt.Sprintf("%s (process %d)", p.Name, p.PID) }

// Has reports whether the process has a file open. path must not contain symlinks.
func (p Process) Has(path string) bool {
	return openFile(p.PID, func(target, _ string) bool { return target == path })
}

// LockHolder finds the process that holds the flock of a file.
func LockHolder(path string) (Process, bool) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return Process{}, false
	}
	file, err := os.Stat(path)
	if err != nil {
		return Process{}, false
	}
	return find(func(target, info string) bool {
		if target != path {
			return false
		}
		// A process in a container can have another file under the same path.
		if open, err := os.Stat(strings.Replace(info, "/fdinfo/", "/fd/", 1)); err != nil || !os.SameFile(open, file) {
			return false
		}
		b, err := os.ReadFile(info)
		return err == nil && strings.Contains(string(b), "\nlock:") && strings.Contains(string(b), " FLOCK ")
	})
}

// ListeningProcess finds the process that already listens on addr (ADDR:PORT), or on all addresses with that port.
func ListeningProcess(addr string) (Process, bool) {
	want, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return Process{}, false
	}
	var sockets []string
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		sockets = append(sockets, listening(table, want)...)
	}
	if len(sockets) == 0 {
		return Process{}, false
	}
	return find(func(target, _ string) bool { return slices.Contains(sockets, target) })
}

// listening returns the sockets of a table that prevent listening on want, as /proc/PID/fd names them.
func listening(table string, want *net.TCPAddr) (sockets []string) {
	f, err := os.Open(table)
	if err != nil {
		return nil
	}
	defer f.Close()
	const listen = "0A"
	for sc := bufio.NewScanner(f); sc.Scan(); {
		// sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode
		fields := strings.Fields(sc.Text())
		if len(fields) < 10 || fields[3] != listen {
			continue
		}
		ip, port := parseAddr(fields[1])
		anyAddress := ip.IsUnspecified() || len(want.IP) == 0 || want.IP.IsUnspecified()
		if port == want.Port && (anyAddress || ip.Equal(want.IP)) {
			sockets = append(sockets, "socket:["+fields[9]+"]")
		}
	}
	return sockets
}

// parseAddr parses an address of the table: words of 4 bytes in the byte order of the machine, a colon and the port.
func parseAddr(s string) (net.IP, int) {
	words, hexPort, _ := strings.Cut(s, ":")
	port, err := strconv.ParseUint(hexPort, 16, 16)
	ip, err2 := hex.DecodeString(words)
	if err != nil || err2 != nil || len(ip)%4 != 0 {
		return nil, 0
	}
	for w := ip; len(w) > 0; w = w[4:] {
		binary.BigEndian.PutUint32(w, binary.NativeEndian.Uint32(w))
	}
	return ip, int(port)
}

// find returns a process with an open file that match accepts.
func find(match func(target, info string) bool) (Process, bool) {
	list, err := os.ReadDir("/proc")
	if err != nil {
		return Process{}, false
	}
	for _, e := range list {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || !openFile(pid, match) {
			continue
		}
		name, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "comm"))
		return Process{PID: pid, Name: strings.TrimSpace(string(name))}, true
	}
	return Process{}, false
}

// openFile reports whether match accepts an open file of a process. target is the file, info the path of its entry in
// /proc/PID/fdinfo.
func openFile(pid int, match func(target, info string) bool) bool {
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	list, err := os.ReadDir(filepath.Join(dir, "fd"))
	if err != nil {
		return false // the process has ended, or belongs to another user
	}
	for _, e := range list {
		target, err := os.Readlink(filepath.Join(dir, "fd", e.Name()))
		if err == nil && match(target, filepath.Join(dir, "fdinfo", e.Name())) {
			return true
		}
	}
	return false
}
