package realnode

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// Calendar lets hours and days pass at once for programs with the ClockPatches of package overlay. For them, a skip is like
// a pause of all machines.
type Calendar struct {
	path    string
	mapping []byte
	file    *skipFile
	skipped time.Duration
}

// skipFile is the memory that a Calendar shares with the programs.
type skipFile struct {
	count atomic.Int64
	list  [1 << 16]struct{ at, sum int64 } // the real time of a skip, and all skips up to it, in nanoseconds
}

// NewCalendar creates the file of a calendar that shows the real time.
func NewCalendar(path string) (*Calendar, error) {
	const size = int(unsafe.Sizeof(skipFile{}))
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	mapping, err := syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err := errors.Join(err, f.Truncate(int64(size))); err != nil {
		return nil, err
	}
	return &Calendar{path: path, mapping: mapping, file: (*skipFile)(unsafe.Pointer(&mapping[0]))}, nil
}

// Env returns the entry of the environment with which a program follows the calendar.
func (c *Calendar) Env() string { return "MARS_SKIPS=" + c.path }

// Skip lets the whole seconds of d pass. A calendar has room for 65,536 skips.
func (c *Calendar) Skip(d time.Duration) {
	c.skipped += d.Truncate(time.Second)
	next := &c.file.list[c.file.count.Load()]
	next.at, next.sum = time.Now().UnixNano(), int64(c.skipped)
	c.file.count.Add(1)
}

// Now returns the time that the programs see.
func (c *Calendar) Now() time.Time { return time.Now().Add(c.skipped) }

// Close frees the calendar. The programs keep their time.
func (c *Calendar) Close() error { return syscall.Munmap(c.mapping) }
