// Package shutdown stops the users of block devices during a system shutdown, while marsd still serves the devices.
//
// systemd stops most users before marsd, by the order of the units. It stops others at the same time as marsd, and
// leaves mappings and stray processes to its last stage. There they would lose their cached writes, or wait for ever.
//
// # Guarantees
//
//   - While systemd stops other units, file systems and their processes are left alone, for up to 20 minutes.
//   - Only a process that has a device or one of its files in use gets a signal, and only during a shutdown.
//   - The cached writes of a user that cannot be stopped are written.
//
// # Non-guarantees
//
// An unmount waits as long as its device does. Only the timeout of the unit limits that wait.
package shutdown

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"mars/internal/sys/wait"
)

// ReleaseCommand is the first argument with which the unit of marsd runs Release.
const ReleaseCommand = "release-devices"

const (
	pause        = 500 * time.Millisecond // between two searches, if nothing has changed
	unitsTimeout = 20 * time.Minute       // systemd cuts the whole shutdown off after 30 minutes
	killAfter    = 30 * time.Second       // from SIGTERM to SIGKILL
	giveUpAfter  = 45 * time.Second       // without any progress
)

// machine has the devices and their users.
type machine interface {
	// search returns the current users.
	search() stack
	shutsDown(ctx context.Context) bool
	// stopsOtherUnits reports whether systemd is waiting for a unit to stop that does not run Release.
	stopsOtherUnits(ctx context.Context) bool
	signal(pid int, sig syscall.Signal)
	// flush writes all cached data. It blocks while a device does.
	flush()
}

// release is one run of Release.
type release struct {
	machine
	out        io.Writer
	alive      func()
	terminated map[int]time.Time // when each process has got SIGTERM
	removed    map[string]bool   // the names of layers
}

// Release stops all users of the block devices with these names, such as nbd0. It reports each step to out, and calls
// alive before each search. The error names the users that remain.
func Release(ctx context.Context, devices []string, out io.Writer, alive func()) error {
	return releaseOn(ctx, host{devices}, out, alive)
}

func releaseOn(ctx context.Context, m machine, out io.Writer, alive func()) error {
	r := &release{machine: m, out: out, alive: alive, terminated: make(map[int]time.Time), removed: make(map[string]bool)}
	shutsDown := r.shutsDown(ctx)
	if shutsDown {
		awaitUnits(ctx, r.stopsOtherUnits, func() bool { return r.search().servesApplications() }, alive)
		r.awaitProcesses(ctx)
	}
	for progress := time.Now(); ; {
		r.alive()
		users := r.search()
		if users.empty() {
			return nil
		}
		if shutsDown {
			r.endProcesses(users)
		}
		removed, err := r.removeLayers(ctx, users)
		if removed {
			progress = time.Now()
		}
		if time.Since(progress) > giveUpAfter || wait.Sleep(ctx, pause) != nil {
			r.flush()
			return errors.Join(fmt.Errorf("still in use: %s", users), err)
		}
	}
}

// awaitUnits gives a program the time that its unit allows for a stop. It waits while units stop and the program
// remains.
func awaitUnits(ctx context.Context, unitsStop func(context.Context) bool, remains func() bool, alive func()) {
	ctx, cancel := context.WithTimeout(ctx, unitsTimeout)
	defer cancel()
	const enough = 2 // a single look can fall between two jobs
	for idleLooks := 0; idleLooks < enough && remains(); {
		alive()
		idleLooks++
		if unitsStop(ctx) {
			idleLooks = 0
		}
		if wait.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// awaitProcesses terminates the remaining applications, and leaves all layers in place meanwhile. For its last writes,
// a process can need a file system on which it has nothing open yet.
func (r *release) awaitProcesses(ctx context.Context) {
	for begin := time.Now(); time.Since(begin) < killAfter; {
		r.alive()
		users := r.search()
		r.endProcesses(users)
		if len(users.processes) == 0 || wait.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// endProcesses sends the signals that the last stage of systemd would send too late.
func (r *release) endProcesses(users stack) {
	for _, p := range users.processes {
		since, terminated := r.terminated[p.PID]
		switch {
		case !terminated:
			fmt.Fprintf(r.out, "terminating %s\n", p)
			r.terminated[p.PID] = time.Now()
			r.signal(p.PID, syscall.SIGTERM)
			r.signal(p.PID, syscall.SIGCONT)
		case time.Since(since) >= killAfter:
			fmt.Fprintf(r.out, "killing %s\n", p)
			r.signal(p.PID, syscall.SIGKILL)
		}
	}
}

// removeLayers tries each layer once, from the top. It reports whether it has removed one for the first time: the
// kernel accepts the removal of a busy loop device again and again.
func (r *release) removeLayers(ctx context.Context, users stack) (progress bool, err error) {
	for _, l := range slices.Backward(users.layers) {
		if failure := l.remove(ctx); failure != nil {
			err = errors.Join(err, failure)
		} else if !r.removed[l.name] {
			fmt.Fprintf(r.out, "removed the %s\n", l.name)
			r.removed[l.name] = true
			progress = true
		}
	}
	return progress, err
}
