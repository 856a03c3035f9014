package shutdown

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"mars/internal/sys/linux"
)

// exclusiveLock matches the entry in /proc/PID/fdinfo of a descriptor with an exclusive flock.
var exclusiveLock = regexp.MustCompile(`(?m)^lock:.* FLOCK .* WRITE `)

// LastingLockHolder finds a process that holds the exclusive flock of a file with this name, and that outlives the
// units that systemd is stopping. It calls alive while it waits for those units.
func LastingLockHolder(ctx context.Context, name string, alive func()) (linux.Process, bool) {
	return lockHolderAfter(ctx, func(ctx context.Context) bool { return stoppingUnits(ctx) > 0 }, name, alive)
}

func lockHolderAfter(ctx context.Context, unitsStop func(context.Context) bool, name string, alive func()) (linux.Process, bool) {
	isHeld := func() bool {
		_, found := anyLockHolder(name)
		return found
	}
	awaitUnits(ctx, unitsStop, isHeld, alive)
	return anyLockHolder(name)
}

// anyLockHolder finds a process that holds the exclusive flock of a file with this name, in any directory or container.
func anyLockHolder(name string) (linux.Process, bool) {
	files, _ := filepath.Glob("/proc/[1-9]*/fd/*")
	for _, file := range files {
		if target, _ := os.Readlink(file); filepath.Base(target) != name {
			continue
		}
		dir := filepath.Dir(filepath.Dir(file))
		info := readLine(filepath.Join(dir, "fdinfo", filepath.Base(file)))
		if exclusiveLock.MatchString(info) {
			return processIn(dir), true
		}
	}
	return linux.Process{}, false
}

// processIn returns the process with this directory in /proc.
func processIn(dir string) linux.Process {
	pid, _ := strconv.Atoi(filepath.Base(dir))
	return linux.Process{PID: pid, Name: readLine(dir + "/comm")}
}
