package shutdown

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"mars/internal/sys/systemd"
)

// host implements machine with the real kernel and systemd. devices are the names, below /dev, of the block devices
// that have to be released.
type host struct{ devices []string }

// search returns the mounts and other users of the devices. If the kernel lists none, it tests each device for a hidden
// exclusive user.
func (h host) search() stack {
	s := stackOn(h.devices)
	if !s.empty() {
		return s
	}
	for _, name := range h.devices {
		if hasExclusiveUser(name) {
			s.layers = append(s.layers, hiddenLayer(name))
		}
	}
	return s
}

func hasExclusiveUser(device string) bool {
	f, err := os.OpenFile("/dev/"+device, os.O_RDONLY|os.O_EXCL, 0)
	if err == nil {
		f.Close()
	}
	return errors.Is(err, syscall.EBUSY)
}

func (host) shutsDown(ctx context.Context) bool {
	return systemd.New(systemd.DefaultConfig()).ShutsDown(ctx)
}

func (host) stopsOtherUnits(ctx context.Context) bool {
	return stoppingUnits(ctx) > releasingUnits("/proc")
}

// releasingUnits counts the units that run ReleaseCommand. With several nodes on one machine, these must not wait for
// each other.
func releasingUnits(procDir string) (count int) {
	files, _ := filepath.Glob(procDir + "/[1-9]*/cmdline")
	for _, file := range files {
		args := strings.Split(readLine(file), "\x00")
		if len(args) > 1 && args[1] == ReleaseCommand {
			count++
		}
	}
	return count
}

func stoppingUnits(ctx context.Context) int {
	jobs, _ := systemd.Output(ctx, "systemctl", "list-jobs", "--no-legend", "--full")
	return runningStops(jobs)
}

// runningStops counts the units that are stopping, in the output of "systemctl list-jobs". It leaves devices out,
// because their jobs can wait for marsd.
func runningStops(jobs string) (count int) {
	for line := range strings.Lines(jobs) {
		f := strings.Fields(line) // JOB UNIT TYPE STATE
		stops := len(f) == 4 && slices.Equal(f[2:], []string{"stop", "running"})
		if stops && filepath.Ext(f[1]) != ".device" {
			count++
		}
	}
	return count
}

func (host) signal(pid int, sig syscall.Signal) {
	_ = syscall.Kill(pid, sig) // the process may have ended
}

func (host) flush() { syscall.Sync() }
