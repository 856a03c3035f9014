package realnode

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Work is what a process has done. Unlike elapsed time, it hardly depends on other load of the machine.
type Work struct {
	Time          time.Duration // of the processors
	Read, Written int64         // bytes, including those of sockets and of the page cache
	Calls         int64         // system calls that read or write
}

// Sub returns the work since an earlier reading.
func (w Work) Sub(was Work) Work {
	return Work{w.Time - was.Time, w.Read - was.Read, w.Written - was.Written, w.Calls - was.Calls}
}

// Usage is the work of a process since its start, and its resident memory in bytes.
type Usage struct {
	Work
	Memory, PeakMemory int64
}

// UsageOf returns the usage of a process; zero if it has ended.
func UsageOf(pid int) Usage {
	io, status := procNumbers(pid, "io"), procNumbers(pid, "status")
	return Usage{Work{ProcessorTime(pid), io["rchar"], io["wchar"], io["syscr"] + io["syscw"]}, status["VmRSS"] << 10, status["VmHWM"] << 10}
}

// procNumbers parses the lines "NAME: NUMBER" of a file about a process.
func procNumbers(pid int, file string) map[string]int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	numbers := make(map[string]int64)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			numbers[strings.TrimSuffix(fields[0], ":")], _ = strconv.ParseInt(fields[1], 10, 64)
		}
	}
	return numbers
}

// ProcessorTime returns the time that a process has run, without that of its children; 0 if it has ended.
func ProcessorTime(pid int) time.Duration {
	var t unix.Timespec
	clock := int32(^pid<<3 | 2) // the result of clock_getcpuclockid(3)
	if unix.ClockGettime(clock, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
