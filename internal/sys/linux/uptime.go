package linux

import (
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// This file returns the time since boot. It is the same in all processes of a machine, and setting the clock does not
// change it.

// Uptime returns the monotonic time of the machine. It advances like the clock of package time, also where a test fakes that.
func Uptime() time.Duration { return atStart + time.Since(start) }

var start, atStart = time.Now(), MonotonicTime()

// MonotonicTime returns CLOCK_MONOTONIC.
func MonotonicTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// BootID returns an ID of the current boot, "" if unknown. Values of Now can be compared only if it is the same.
func BootID() string { return boot() }

var boot = sync.OnceValue(func() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(id))
})
