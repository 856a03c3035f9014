//go:build e2e

package cli

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// copyInHalves copies a disk. After the first half it waits for the file "go".
const copyInHalves = `set -e; half=$(($(stat -c %s "$MARS_DISK") / 2))
head -c $half "$MARS_DISK" >copy; echo "$MARS_POSITION" >half
until [ -e go ]; do sleep 0.01; done
tail -c +$((half + 1)) "$MARS_DISK" >>copy`

// TestConsistent: under `marsadm consistent` any program can copy a disk in a consistent state while clients write. A
// copy on the primary has all writes that were acknowledged before. On a secondary pause-replay has the same effect.
func TestConsistent(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Start(a)
	w.More(a, 100)
	w.Replays(b)
	for _, n := range []*rig.Node{b, a} {
		opt := oracle.Options{RecordSectors: 63}
		if n == a {
			w.Finish()
			opt.AsOf, opt.Durable = w.Journal.Tick(), oracle.Always
		}
		h := n.Hold(copyInHalves+"; exit 5", "half")
		if n == a {
			w.Start(a)
		}
		w.More(a, 300)
		if code, said := h.End(); code != 5 || said != "" {
			t.Fatalf("consistent on %s: exit %d, want that of the command: %s", n.Name, code, said)
		}
		w.IsAt("copy of the disk of "+n.Name, n, rig.ReadFile(t, h.Dir+"/copy"), h.Read("half"), opt)
	}

	b.Adm("pause-replay", "r0")
	img := rig.ReadFile(t, w.Disks[b])[:w.Size/2]
	w.More(a, 300)
	img = append(img, rig.ReadFile(t, w.Disks[b])[w.Size/2:w.Size]...)
	w.IsAt("paused disk", b, img, strings.TrimSuffix(b.Res("replay-"+b.Name), ",0"), oracle.Options{RecordSectors: 63})
	b.Adm("resume-replay", "r0")
	w.Finish()
	w.Equal(a)
}

// TestConsistentKilled: after marsadm is killed, the disk is written again. If marsd restarts during a copy, marsadm
// reports that the copy is invalid.
func TestConsistentKilled(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...))
	a := c.Nodes[0]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Start(a)
	w.More(a, 50)
	h := a.Hold("echo $$ >pid; exec sleep 1000", "pid")
	at := w.Position(a)
	w.More(a, 200)
	if now := w.Position(a); now != at {
		t.Errorf("writeback moved a disk under `marsadm consistent` from %v to %v", at, now)
	}
	h.Cmd.Process.Kill()
	a.WaitFor("the disk is written again", func() bool { return w.Position(a) != at })
	if pid, err := strconv.Atoi(h.Read("pid")); err == nil {
		syscall.Kill(pid, syscall.SIGKILL)
	}
	h.End()
	w.Finish()

	h = a.Hold("echo $$ >pid; until [ -e go ]; do sleep 0.01; done", "pid")
	a.Kill()
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	if code, said := h.End(); code != 1 || !strings.Contains(said, "marsd was restarted") {
		t.Errorf("marsd restarted during the copy: exit code %d, want 1 and an error that says so: %s", code, said)
	}
}
