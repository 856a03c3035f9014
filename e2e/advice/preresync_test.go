//go:build e2e

package advice

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestAdvicePreResyncSnapshot follows the advice for a kept state that is the only copy, cannot be restored, is lost, or is
// being restored.
func TestAdvicePreResyncSnapshot(t *testing.T) {
	const size = 4 * rig.MiB
	c, a, b := advisedPair(t, size)
	disk := b.Path("disk")
	advice := func(condition string) (command string) {
		operator.Finds(b, condition, func(p operator.Advice) bool { command = p.Next; return true })
		return command
	}
	// invalidate begins a sync that cannot end before unthrottle. closed runs while the disk of b is closed.
	invalidate := func(closed func()) {
		b.Adm("down", "r0")
		closed()
		writeNoise(a, size)
		a.Adm("set-traffic-limit", "log", "1")
		b.Adm("invalidate", "r0", "--full")
	}
	unthrottle := func() { a.Adm("set-traffic-limit", "log", "0") }

	invalidate(func() {})
	a.Kill()
	operator.Do(c, b, advice("kept-state-only"))
	rig.Tool(t, "mv", disk, disk+".away")
	if _, said, code := b.Try("failover", "r0", "--force"); code != 1 {
		t.Fatalf("failover without a disk: exit code %d: %s", code, said)
	}
	command := advice("kept-state-failed")
	rig.Tool(t, "mv", disk+".away", disk)
	a.Start()
	unthrottle()
	operator.Do(c, b, command)
	operator.IsFine(c)

	rig.Settle(a, b)
	invalidate(func() { b.EmptyDisk(disk, size) })
	c.Cure = unthrottle
	operator.Do(c, b, advice("kept-state-lost"))
	operator.IsFine(c)

	rig.Settle(a, b)
	invalidate(func() {})
	a.Kill()
	b.Adm("detach", "r0")
	c.Cure = blockOpen(t, disk)
	failover := make(chan int)
	go func() { _, _, code := b.Try("failover", "r0", "--force"); failover <- code }()
	operator.Do(c, b, advice("kept-state-restoring"))
	if code := <-failover; code != 0 {
		t.Errorf("failover: exit code %d", code)
	}
}

// blockOpen makes other processes wait when they open a file, until release is called.
func blockOpen(t *testing.T, path string) (release func()) {
	f, err := os.Open(path)
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() { f.Close() }
}
