package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/command/control"
	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
)

// lateHeartbeat returns a node whose marsd has not written a heartbeat for 20 s, and the lock file of the tree.
func lateHeartbeat(t *testing.T) (r *rig, lock *os.File) {
	r = newRig(t, "hosta")
	_, pair := treetext.ReadParts(t, "testdata/base/pair.txt")
	r.put(pair[0].Body)
	r.put("actual-hosta/time -> $NOW-20")
	lock, err := os.Create(filepath.Join(r.root, ".marsd.lock"))
	must(t, err)
	t.Cleanup(func() { lock.Close() })
	return r, lock
}

// marsadm check reports a killed marsd as soon as its heartbeat is late, and one that hangs only at the limit. The lock
// file tells them apart.
func TestCheckSeesKilledMarsd(t *testing.T) {
	r, lock := lateHeartbeat(t)
	says := func(want bool) {
		t.Helper()
		if res := r.run("check"); strings.Contains(res.out, "marsd does not run") != want {
			t.Errorf("\"marsd does not run\" must be reported: %v; exit code %d:\n%s", want, res.code, res.out)
		}
	}
	says(true)
	must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	says(false)
}

// TestCommandsAwaitStart: marsd has locked its tree and is still opening it. A command that needs marsd waits for the
// first heartbeat; without the lock it ends after a second.
func TestCommandsAwaitStart(t *testing.T) {
	for _, locked := range []bool{true, false} {
		r, lock := lateHeartbeat(t)
		if locked {
			must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
		}
		begin, looks := time.Now(), 0
		r.env.Clock = func() time.Time {
			looks++
			if looks == 5 {
				r.put("actual-hosta/time -> $NOW")
			}
			return begin.Add(time.Duration(looks) * control.StartGrace / 2)
		}
		res := r.run("attach-fuse", "r0", "--no-wait")
		if running := !strings.Contains(res.out, "when hosta is primary or opens the device, and marsd runs"); running != locked {
			t.Errorf("marsd has locked its tree: %v; attach-fuse has found it running: %v\n%s%s", locked, running, res.out, res.err)
		}
	}
}

// TestSilentDaemon: marsd holds the lock of the tree, but its heartbeat stays late. Then no command advises to start marsd,
// and none that releases a disk reports success.
func TestSilentDaemon(t *testing.T) {
	const stopped, silent = "marsd is not running on hosta", "marsd runs on hosta, but does not answer"
	for command, needs := range map[string]bool{"primary": true, "attach": true, "detach": false, "secondary": false, "attach-fuse": false} {
		r, lock := lateHeartbeat(t)
		run := func() result {
			begin := time.Now()
			res := r.run("--timeout=0.1", command, "r0")
			if limit := testutil.Extended(8 * time.Second); time.Since(begin) > limit {
				t.Errorf("%s took %v, want at most %v", command, time.Since(begin), limit)
			}
			return res
		}
		if res := run(); (res.code == ExitDone) == needs || strings.Contains(res.err, silent) || (needs && !strings.Contains(res.err, stopped)) {
			t.Errorf("%s without marsd: exit code %d:\n%s%s", command, res.code, res.out, res.err)
		}
		must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
		if res := run(); res.code == ExitDone || !strings.Contains(res.err, silent) {
			t.Errorf("%s with a silent marsd: exit code %d, want the message %q:\n%s%s", command, res.code, silent, res.out, res.err)
		}
	}
}

// TestSilentDaemonKeepsItsDisk: commands that also work without marsd change nothing while an unresponsive marsd may be
// using the disk.
func TestSilentDaemonKeepsItsDisk(t *testing.T) {
	for _, line := range []string{"set-disk r0 $DIR/new", "set-replay r0 1 --force", "fake-sync r0", "detach-fuse r0"} {
		r, lock := lateHeartbeat(t)
		r.put("resource-r0/primary -> hostb\nresource-r0/actual-hosta/is-primary -> 0\nresource-r0/local-hosta/attach-fuse -> 1")
		must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
		before := r.state()
		res := r.run(strings.Fields("--timeout=0.1 " + line)...)
		if res.code == ExitDone || !strings.Contains(res.err, "does not answer") {
			t.Errorf("%s: exit code %d, want an error about the silent marsd:\n%s%s", line, res.code, res.out, res.err)
		}
		for path, e := range r.state() {
			if strings.HasPrefix(e.value, " -> ") && e != before[path] {
				t.Errorf("%s has changed %s", line, path)
			}
		}
	}
}

// TestInterruptedStart: Ctrl-C ends the wait for a marsd that is starting, and the command does not say that marsd is
// stopped.
func TestInterruptedStart(t *testing.T) {
	r, lock := lateHeartbeat(t)
	must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	ctx, cancel := context.WithCancelCause(t.Context())
	done := make(chan result)
	go func() { done <- r.runContext(ctx, "detach", "r0") }()
	testutil.WaitFor(t, testutil.Timeout, "detach has set its switch", func() bool {
		v, _ := os.Readlink(filepath.Join(r.root, "resource-r0/todo-hosta/attach"))
		return v == "0"
	})
	cancel(errors.New("interrupt"))
	if res := <-done; res.code != ExitFailed || !strings.Contains(res.err, "interrupt") || strings.Contains(res.err, "not running") {
		t.Errorf("exit code %d, want a failure that names the interrupt:\n%s", res.code, res.err)
	}
}

// TestOneWaitForMarsd: a command for many resources waits for marsd once.
func TestOneWaitForMarsd(t *testing.T) {
	r, _ := lateHeartbeat(t)
	for i := range 8 {
		r.put(fmt.Sprintf("resource-r%d/data-hosta -> /disk\nresource-r%[1]d/todo-hosta/attach -> 1", i+1))
	}
	var begin, end time.Time
	r.env.Clock = func() time.Time {
		end = time.Now()
		if begin.IsZero() {
			begin = end
		}
		return end
	}
	res := r.run("down", "all")
	if took, limit := end.Sub(begin), testutil.Extended(5*control.StartGrace); res.code != ExitDone || strings.Count(res.err, "not running") != 9 || took > limit {
		t.Errorf("exit code %d after %v, want success within %v:\n%s%s", res.code, took, limit, res.out, res.err)
	}
}
