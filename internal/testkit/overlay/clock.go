package overlay

import "strings"

// ClockPatches let a test change the clocks of marsd and marsadm while they run. Two variables name files:
//
//   - MARS_CLOCK has the seconds by which the wall clock is wrong.
//   - MARS_SKIPS is the file of a realnode.Calendar. Its skips count as elapsed time for the wall clock, the monotonic
//     clock and the times of files. Running timers ignore them.
func (tc Toolchain) ClockPatches() []Patch {
	const (
		now  = "	sec, nsec, mono := runtimeNow()\n	if mono == 0 {\n"
		stat = "	fs.size = fs.sys.Size\n"
	)
	goTime := tc.source("time/time.go")
	return []Patch{
		{File: goTime, Old: now, New: strings.Replace(now, "\n", "\n	skip := Skipped()\n	sec, mono = sec+Off.Load()+skip/1e9, mono+skip\n", 1)},
		{File: goTime, Old: "subMono(runtimeNano()", New: "subMono(Skipped()+runtimeNano()"},
		{File: goTime, Old: "t.ext, runtimeNano()", New: "t.ext, Skipped()+runtimeNano()"},
		{File: tc.source("time/shift.go"), New: shiftedTime},
		// The modification time of a link is a stamp, which the programs set from their own clock.
		{File: tc.source("os/stat_linux.go"), Old: stat, New: stat +
			"	time.Shift(&fs.sys.Ctim)\n	if fs.sys.Mode&syscall.S_IFMT != syscall.S_IFLNK { time.Shift(&fs.sys.Mtim) }\n"},
		{File: "internal/sys/linux/uptime.go", Old: "t.Nano()", New: "t.Nano() + time.Skipped()"},
		{File: "cmd/marsd/clock.go", New: followClock},
		{File: "cmd/marsadm/clock.go", New: followClock},
	}
}

// shiftedTime maps the file of skips, so that all processes see a skip at once, and without a system call.
const shiftedTime = `package time

import ("sync/atomic"; "syscall"; "unsafe")

// Off is added to the wall clock.
var Off atomic.Int64

type skipFile struct {
	count atomic.Int64
	list  [1 << 16]struct{ at, sum int64 }
}

var skips = func() *skipFile {
	path, ok := syscall.Getenv("MARS_SKIPS")
	if !ok { return nil }
	fd, err := syscall.Open(path, syscall.O_RDONLY, 0)
	if err != nil { panic(err) }
	defer syscall.Close(fd)
	b, err := syscall.Mmap(fd, 0, int(unsafe.Sizeof(skipFile{})), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil { panic(err) }
	return (*skipFile)(unsafe.Pointer(&b[0]))
}()

func skippedBefore(real int64) int64 {
	if skips == nil { return 0 }
	for i := skips.count.Load() - 1; i >= 0; i-- {
		if skips.list[i].at < real { return skips.list[i].sum }
	}
	return 0
}

// Skipped returns the nanoseconds of all skips.
func Skipped() int64 { return skippedBefore(1<<63 - 1) }

// Shift converts a time of the kernel.
func Shift(t *syscall.Timespec) { *t = syscall.NsecToTimespec(t.Nano() + skippedBefore(t.Nano())) }
`

const followClock = `package main

import ("os"; "strconv"; "strings"; "time")

func init() {
	if os.Getenv("MARS_CLOCK") == "" { return }
	set := func() {
		b, _ := os.ReadFile(os.Getenv("MARS_CLOCK"))
		n, _ := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
		time.Off.Store(n)
	}
	set()
	go func() { for { time.Sleep(50*time.Millisecond); set() } }()
}
`
