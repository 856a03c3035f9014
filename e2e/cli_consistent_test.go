package e2e

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// copyInHalves copies a disk. After the first half it waits for the file "go".
const copyInHalves = `set -e; half=$(($(stat -c %s "$MARS_DISK") / 2))
head -c $half "$MARS_DISK" >copy; echo "$MARS_POSITION" >half
until [ -e go ]; do sleep 0.01; done
tail -c +$((half + 1)) "$MARS_DISK" >>copy`

// holding is a running `marsadm consistent` or `marsadm rehearse`. Its script has a directory of its own.
type holding struct {
	t   testing.TB
	cmd *exec.Cmd
	dir string
	err bytes.Buffer
}

// hold runs a script under `marsadm consistent` and returns after the script has written the file begun.
func (n *Node) hold(script, begun string) *holding {
	n.t.Helper()
	return n.runScript("consistent", script, begun)
}

// runScript is hold for any verb that runs a command.
func (n *Node) runScript(verb, script, begun string) *holding {
	n.t.Helper()
	h := &holding{t: n.t, dir: n.t.TempDir()}
	h.cmd = n.Marsadm(context.Background(), verb, "r0", "--", "sh", "-c", script)
	h.cmd.Dir, h.cmd.Stderr = h.dir, &h.err
	if err := realnode.Spawn(h.cmd); err != nil {
		n.t.Fatal(err)
	}
	testutil.WaitFor(n.t, waitLimit, "the command runs", func() bool { return h.read(begun) != "" })
	return h
}

func (h *holding) read(name string) string {
	p, _ := os.ReadFile(filepath.Join(h.dir, name))
	return strings.TrimSpace(string(p))
}

// end lets the script continue, and returns the exit code of marsadm and its errors.
func (h *holding) end() (int, string) {
	h.t.Helper()
	if err := os.WriteFile(filepath.Join(h.dir, "go"), nil, 0o600); err != nil {
		h.t.Fatal(err)
	}
	h.cmd.Wait()
	return h.cmd.ProcessState.ExitCode(), h.err.String()
}

// TestConsistent: under `marsadm consistent` any program can copy a disk in a consistent state while clients write. A
// copy on the primary has all writes that were acknowledged before. On a secondary pause-replay has the same effect.
func TestConsistent(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 4*mib)
	w.start(a)
	w.more(a, 100)
	w.replays(b)
	for _, n := range []*Node{b, a} {
		opt := oracle.Options{RecordSectors: 63}
		if n == a {
			w.finish()
			opt.AsOf, opt.Durable = w.journal.Tick(), oracle.Always
		}
		h := n.hold(copyInHalves+"; exit 5", "half")
		if n == a {
			w.start(a)
		}
		w.more(a, 300)
		if code, said := h.end(); code != 5 || said != "" {
			t.Fatalf("consistent on %s: exit %d, want that of the command: %s", n.Name, code, said)
		}
		w.isAt("copy of the disk of "+n.Name, n, readFile(t, h.dir+"/copy"), h.read("half"), opt)
	}

	b.Adm("pause-replay", "r0")
	img := readFile(t, w.disks[b])[:w.size/2]
	w.more(a, 300)
	img = append(img, readFile(t, w.disks[b])[w.size/2:w.size]...)
	w.isAt("paused disk", b, img, strings.TrimSuffix(b.Res("replay-"+b.Name), ",0"), oracle.Options{RecordSectors: 63})
	b.Adm("resume-replay", "r0")
	w.finish()
	w.equal(a)
}

// isAt checks that an image has exactly the writes of the log of n up to a position LOG,OFFSET.
func (w *world) isAt(what string, n *Node, img []byte, position string, opt oracle.Options) {
	w.t.Helper()
	log, text, _ := strings.Cut(position, ",")
	offset, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		w.t.Fatalf("%s: position %q", what, position)
	}
	diffs, err := logoracle.Compare(w.reduce(n, logoracle.Position{Log: log, Offset: offset}), bytes.NewReader(img), w.size, 5)
	if err != nil {
		w.t.Fatal(err)
	}
	if len(diffs) > 0 {
		w.t.Errorf("%s: the image differs from the log up to %s: %v", what, position, diffs)
	}
	w.judge(what, img, opt)
}

// TestConsistentKilled: after marsadm is killed, the disk is written again. If marsd restarts during a copy, marsadm
// reports that the copy is invalid.
func TestConsistentKilled(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 1, WithArgs(fastArgs...))
	a := c.Nodes[0]
	w := newWorld(t, c, 4*mib)
	w.start(a)
	w.more(a, 50)
	h := a.hold("echo $$ >pid; exec sleep 1000", "pid")
	at := w.position(a)
	w.more(a, 200)
	if now := w.position(a); now != at {
		t.Errorf("writeback moved a disk under `marsadm consistent` from %v to %v", at, now)
	}
	h.cmd.Process.Kill()
	a.WaitFor("the disk is written again", func() bool { return w.position(a) != at })
	if pid, err := strconv.Atoi(h.read("pid")); err == nil {
		syscall.Kill(pid, syscall.SIGKILL)
	}
	h.end()
	w.finish()

	h = a.hold("echo $$ >pid; until [ -e go ]; do sleep 0.01; done", "pid")
	a.Kill()
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	if code, said := h.end(); code != 1 || !strings.Contains(said, "marsd was restarted") {
		t.Errorf("marsd restarted during the copy: exit code %d, want 1 and an error that says so: %s", code, said)
	}
}
