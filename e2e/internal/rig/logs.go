//go:build e2e

package rig

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/realnode"
	"mars/logfile"
)

// NewestLog returns the name and the length of the newest log that n has.
func NewestLog(n *Node) (name string, size int64) {
	n.T.Helper()
	logs, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "log-*"))
	slices.Sort(logs)
	for _, log := range slices.Backward(logs) {
		if size, err := LogLength(log); err == nil {
			return filepath.Base(log), size
		}
	}
	n.T.Fatalf("%s has no log", n.Name)
	return "", 0
}

// CountLogs returns the number of logs of r0 on n.
func CountLogs(n *Node) int {
	count := 0
	for _, p := range LivePaths(n, "resource-r0") {
		if strings.HasPrefix(p, "resource-r0/log-") {
			count++
		}
	}
	return count
}

// OnlyOneLog waits until log-delete-all has deleted all logs except the current one.
func OnlyOneLog(n *Node) {
	n.T.Helper()
	var said string
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s: %s\n%s", n.Name, said, strings.Join(LivePaths(n, "resource-r0"), "\n"))
		}
	}()
	n.WaitFor("has only its current log", func() bool {
		_, said, _ = n.Try("log-delete-all", "r0", "--force", "-v")
		return CountLogs(n) == 1
	})
}

// OwnLogBytes returns the size of all existing logs that n has written.
func OwnLogBytes(n *Node) (sum int64) {
	for _, f := range LogFiles(n, "") {
		if size, err := LogLength(f); err == nil && strings.HasSuffix(f, "-"+n.Name) {
			sum += size
		}
	}
	return sum
}

// Rotate makes the primary n begin a log, and waits until its disk is in that log.
func (n *Node) Rotate() {
	n.T.Helper()
	log := func() string { name, _, _ := strings.Cut(n.Res("replay-"+n.Name), ","); return name }
	before := log()
	n.Adm("log-rotate", "r0")
	n.WaitFor("has rotated", func() bool { return log() != before })
}

// ResourceFiles returns the paths in the directory of r0 that match a pattern.
func (n *Node) ResourceFiles(pattern string) []string {
	list, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", pattern)) // the pattern is valid
	return list
}

// closesDeletedLogs checks that a running marsd soon closes deleted logfiles. While they are open, their space is not free.
func (n *Node) closesDeletedLogs() {
	if n.T.Failed() || !n.Running() || n.Frozen {
		return
	}
	held := heldLogs(n.Process.Pid)
	for end := time.Now().Add(realnode.StopLimit); len(held) > 0 && time.Now().Before(end); held = heldLogs(n.Process.Pid) {
		time.Sleep(20 * time.Millisecond)
	}
	if len(held) > 0 {
		n.T.Errorf("marsd of %s still has deleted logfiles open: %s", n.Name, strings.Join(held, " "))
	}
}

// heldLogs returns the deleted logfiles that a process has open.
func heldLogs(pid int) (held []string) {
	list, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, fd := range list {
		if target, err := os.Readlink(fd); err == nil && strings.HasPrefix(filepath.Base(target), "log-") && strings.HasSuffix(target, " (deleted)") {
			held = append(held, target)
		}
	}
	return held
}

// LogBytes returns the length of all logs of r0 on n.
func LogBytes(n *Node) (sum int64) {
	list, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "log-*"))
	for _, f := range list {
		if size, err := LogLength(f); err == nil {
			sum += size
		}
	}
	return sum
}

// LogLength returns the length of the log in a file. While a log is written, zeroes can follow its end.
func LogLength(path string) (int64, error) {
	st, err := os.Lstat(path)
	if err != nil {
		return 0, err
	}
	if !st.Mode().IsRegular() {
		return 0, fmt.Errorf("%s is not a regular file", path)
	}
	return logfile.WrittenLength(vfs.OS, path, st.Size())
}

// LogFiles returns the logs of a node whose names are from or later, oldest first.
func LogFiles(n *Node, from string) []string {
	files, err := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "log-*"))
	if err != nil {
		n.T.Fatal(err)
	}
	return slices.DeleteFunc(files, func(f string) bool { return filepath.Base(f) < from })
}

// Fetched waits until b has fetched all logs of a completely.
func Fetched(a, b *Node) {
	b.WaitFor("has fetched all logs", func() bool {
		for _, f := range LogFiles(a, "") {
			sa, erra := LogLength(f)
			sb, errb := LogLength(filepath.Join(b.Root(), "resource-r0", filepath.Base(f)))
			if erra != nil || errb != nil || sa != sb {
				return false
			}
		}
		return true
	})
}

// Repaired reports whether marsd on n has cut a damaged part off a log, in order to fetch it again.
func Repaired(n *Node) bool { return strings.Contains(n.Log(), "cutting a damaged part off a copy") }

// LogNumbers returns the numbers of the logs in a node's directory.
func LogNumbers(n *Node) map[int]bool {
	list := map[int]bool{}
	for _, f := range LogFiles(n, "") {
		name, err := logfile.ParseName(filepath.Base(f))
		if st, serr := os.Lstat(f); err == nil && serr == nil && st.Mode().IsRegular() {
			list[name.Seq] = true
		}
	}
	return list
}

// Highest returns the highest key, or 0.
func Highest(m map[int]bool) (top int) {
	for k := range m {
		top = max(top, k)
	}
	return top
}
