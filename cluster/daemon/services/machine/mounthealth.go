package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/sys/systemd"
)

const (
	answerLimit = 20 * time.Second // after it a file system counts as hanging
	freezeLimit = 2 * time.Second  // after it a file system counts as frozen

	// A file system is full with less free space than both of these. A database that has run out of space removes the
	// file that it could not complete, so some space is free again.
	fullBytes   = 64 << 20
	fullPercent = 5
)

// errUnanswered is the result of a program that has not ended in time.
var errUnanswered = errors.New("no answer")

// TestMounts tests each mounted file system of the start.
func (m *machine) TestMounts(ctx context.Context) (health services.MountHealth) {
	for volume, mount := range m.startedMounts {
		if state := mount.refusal(volume); state != "" {
			return services.MountHealth{Fault: fmt.Sprintf("the file system on %s %s", mount.Point, state)}
		}
		out, err := m.mountTest.run(ctx, answerLimit, "df", "--block-size=1", "--output=size,avail,itotal,iavail", mount.Point)
		switch {
		case errors.Is(err, errUnanswered):
			return services.MountHealth{Fault: fmt.Sprintf("the file system on %s does not answer", mount.Point), Hangs: true}
		case isFilesystemError(err):
			return services.MountHealth{Fault: fmt.Sprintf("the file system on %s has shut down", mount.Point)}
		case err == nil && isFull(out) && !isReadOnly(volume):
			health.Full = cmp.Or(health.Full, mount.Point)
		}
	}
	return health
}

// startedMounts yields the volumes of the start that are mounted.
func (m *machine) startedMounts(yield func(service.Volume, mount) bool) {
	begun, _ := m.started.read()
	table, _ := m.readMounts() // a look reports the error
	for _, volume := range begun.Mounts {
		if mount := table.at(volume.Path); mount.exists() && !yield(volume, mount) {
			return
		}
	}
}

func isReadOnly(v service.Volume) bool { return slices.Contains(strings.Split(v.Options, ","), "ro") }

// refusal tells how the mount table shows that a file system refuses writes; "" if it does not. Since Linux 6.15, ext4
// has options of its own for that.
func (m mount) refusal(v service.Volume) string {
	flags := strings.Split(m.Flags(), ",")
	switch {
	case slices.Contains(flags, "shutdown"):
		return "has shut down"
	case isReadOnly(v):
		return ""
	case slices.Contains(flags, "ro"), slices.Contains(flags, "emergency_ro"):
		return "has turned read-only"
	}
	return ""
}

// isFilesystemError tells a verdict of the file system from a failure of the program, which must restart nothing.
func isFilesystemError(err error) bool {
	exit, failed := errors.AsType[*systemd.ExitError](err)
	return failed && (exit.Reports(syscall.EIO) || exit.Reports(syscall.EUCLEAN))
}

// isFull reads the output of df.
func isFull(output string) bool {
	_, values, _ := strings.Cut(output, "\n")
	var size, free, inodes, freeInodes int64
	if _, err := fmt.Sscan(values, &size, &free, &inodes, &freeInodes); err != nil {
		return false
	}
	return free < min(fullBytes, size/100*fullPercent) || (inodes > 0 && freeInodes == 0)
}

// IsFrozen tries to remove a directory whose name is too long to exist. The kernel waits for the thaw before it looks at
// the name, and has no other way to tell.
func (m *machine) IsFrozen(ctx context.Context) bool {
	const impossibleLength = 300
	for _, mount := range m.startedMounts {
		_, err := m.freezeTest.run(ctx, freezeLimit, "rmdir", mount.Point+"/"+strings.Repeat("x", impossibleLength))
		if errors.Is(err, errUnanswered) {
			return true
		}
	}
	return false
}

// slot is taken until a program has ended, which a hanging file system can delay beyond its kill.
type slot chan struct{}

// run runs a program on a volume with a time limit. It waits for the previous one, so that no processes pile up.
func (s slot) run(ctx context.Context, limit time.Duration, command ...string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errUnanswered)
	defer cancel()
	select {
	case s <- struct{}{}:
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	out, err := awaitOrAbandon(ctx, func() (string, error) {
		defer func() { <-s }()
		return systemd.Output(ctx, "env", append([]string{"LC_ALL=C"}, command...)...)
	})
	if err != nil && ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	return out, err
}
