package e2e

import (
	"bytes"
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// Node is one machine: its directories and its marsd.
type Node struct {
	realnode.Node
	t testing.TB
	c *Cluster
	i int // in the nodes of the cluster

	Process *realnode.Process // the last marsd; nil before the first start
	frozen  bool              // by SIGSTOP
}

// newNode creates the directories of the i-th node. It does not add the node to c.
func newNode(c *Cluster, i int, addr string) *Node {
	name := "host" + string(rune('a'+i))
	node, err := realnode.New(bin, filepath.Join(c.dir, name), name, addr)
	if err != nil {
		c.t.Fatal(err)
	}
	node.Args = c.opt.args
	if c.net != nil {
		node.Enter = c.net.enter(i, nil)
	}
	return &Node{Node: node, t: c.t, c: c, i: i}
}

func (n *Node) copySecret(from *Node) {
	n.t.Helper()
	b, err := os.ReadFile(from.Secret)
	if err == nil {
		err = os.WriteFile(n.Secret, b, 0o600)
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

// Disk creates a sparse file that serves as a disk.
func (n *Node) Disk(name string, size int64) string {
	n.t.Helper()
	path := n.Path(name)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		err = errors.Join(f.Truncate(size), f.Close())
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return path
}

// RandomDisk creates a disk with random content, which a full sync has to send.
func (n *Node) RandomDisk(name string, size int64) string {
	n.t.Helper()
	path, content := n.Path(name), make([]byte, size)
	_, err := crand.Read(content)
	if err == nil {
		err = os.WriteFile(path, content, 0o600)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return path
}

// Start starts marsd and returns after its first heartbeat.
func (n *Node) Start() {
	n.t.Helper()
	before := n.Link("actual-" + n.Name + "/time")
	n.StartNoWait()
	n.WaitFor("marsd publishes a heartbeat", func() bool { return n.Link("actual-"+n.Name+"/time") != before })
}

// StartNoWait starts marsd without waiting.
func (n *Node) StartNoWait() {
	n.t.Helper()
	n.forgetTestProcess()
	p, err := realnode.Start(n.Marsd(), n.LogFile())
	if err != nil {
		n.t.Fatalf("start marsd of %s: %v", n.Name, err)
	}
	n.Process, n.frozen = p, false
}

// forgetTestProcess makes the next marsd take this process for a client that has ended: it stands for many clients, and
// none of them reconnects.
func (n *Node) forgetTestProcess() {
	files, _ := filepath.Glob(filepath.Join(n.NBDDir(), ".*.clients"))
	for _, path := range files {
		text, _ := os.ReadFile(path)
		writeFile(n.t, path, 0o600, strings.ReplaceAll(string(text), fmt.Sprintf(`"pid":%d,`, os.Getpid()), `"pid":0,`))
	}
}

// Running reports whether the marsd process exists.
func (n *Node) Running() bool { return n.Process.Running() }

// signal sends a signal to marsd, which must run.
func (n *Node) signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.Process.Signal(s); err != nil {
		n.t.Fatalf("%v to marsd of %s: %v", s, n.Name, err)
	}
}

// Kill kills marsd with SIGKILL.
func (n *Node) Kill() {
	n.t.Helper()
	n.signal(syscall.SIGKILL)
	_ = n.Process.Wait() // it reports the signal
}

// Freeze stops marsd with SIGSTOP and waits until all its threads have stopped, which can take a moment on a busy
// machine.
func (n *Node) Freeze() {
	n.t.Helper()
	n.signal(syscall.SIGSTOP)
	n.frozen = true
	n.WaitFor("all threads have stopped", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", n.Process.Pid))
		for _, path := range threads {
			stat, err := os.ReadFile(path)
			if _, state, ok := strings.Cut(string(stat), ") "); err == nil && (!ok || state[0] != 'T') {
				return false
			}
		}
		return len(threads) > 0
	})
}

// Thaw continues marsd with SIGCONT.
func (n *Node) Thaw() { n.t.Helper(); n.signal(syscall.SIGCONT); n.frozen = false }

// Stop stops marsd with SIGTERM. It must run, and exit without an error.
func (n *Node) Stop() {
	n.t.Helper()
	if !n.Running() {
		n.t.Fatalf("marsd of %s has ended before its stop", n.Name)
	}
	if err := n.Process.Stop(); err != nil {
		n.t.Errorf("stop marsd of %s: %v", n.Name, err)
	}
}

// end stops marsd if it runs.
func (n *Node) end() {
	if n.Running() {
		n.Stop()
	}
}

// closesDeletedLogs checks that a running marsd soon closes deleted logfiles. While they are open, their space is not free.
func (n *Node) closesDeletedLogs() {
	if n.t.Failed() || !n.Running() || n.frozen {
		return
	}
	held := heldLogs(n.Process.Pid)
	for end := time.Now().Add(realnode.StopLimit); len(held) > 0 && time.Now().Before(end); held = heldLogs(n.Process.Pid) {
		time.Sleep(20 * time.Millisecond)
	}
	if len(held) > 0 {
		n.t.Errorf("marsd of %s still has deleted logfiles open: %s", n.Name, strings.Join(held, " "))
	}
}

// heldLogs returns the deleted logfiles that a process has open.
func heldLogs(pid int) (held []string) {
	list, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, fd := range list {
		if target, err := os.Readlink(fd); err == nil && strings.HasPrefix(filepath.Base(target), "log-") && strings.HasSuffix(target, " (deleted)") {
			held = append(held, target)
		}
	}
	return held
}

// TestHeldLogs is the negative control of heldLogs.
func TestHeldLogs(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "log-000000001-here"))
	if err == nil {
		err = os.Remove(f.Name())
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, open := range []bool{true, false} {
		if held := heldLogs(os.Getpid()); slices.Contains(held, f.Name()+" (deleted)") != open {
			t.Errorf("the deleted logfile is open: %v; heldLogs returns %q", open, held)
		}
		f.Close()
	}
}

// Log returns everything that marsd has logged.
func (n *Node) Log() string { return n.LogFile().Text() }

// checkLog fails the test if a log contains a panic or a data race, and prints the log of a failed test.
func (n *Node) checkLog() {
	if crash := n.LogFile().Crash(); crash != "" {
		n.t.Errorf("marsd of %s has crashed:\n%s", n.Name, crash)
	}
	if n.t.Failed() {
		n.t.Logf("%s", n.LogFile().Tail(60))
	}
}

// admLimit is the time limit for one marsadm.
const admLimit = 90 * time.Second

// Try runs marsadm and returns its output and its exit code.
func (n *Node) Try(args ...string) (stdout, stderr string, code int) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(admLimit))
	defer cancel()
	cmd := n.Marsadm(ctx, args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		n.t.Fatalf("marsadm %s on %s does not end within %v\n%s%s", strings.Join(args, " "), n.Name, admLimit, out.String(), errs.String())
	case errors.As(err, &exit):
		code = exit.ExitCode()
	case err != nil:
		n.t.Fatalf("marsadm on %s: %v", n.Name, err)
	}
	if strings.Contains(errs.String(), "DATA RACE") || strings.Contains(errs.String(), "panic:") {
		n.t.Errorf("marsadm %s on %s:\n%s", strings.Join(args, " "), n.Name, errs.String())
	}
	return out.String(), errs.String(), code
}

// Adm runs marsadm, which must succeed, and returns its output.
func (n *Node) Adm(args ...string) string {
	n.t.Helper()
	stdout, stderr, code := n.Try(args...)
	if code != 0 {
		n.t.Fatalf("marsadm %s on %s: exit code %d\n%s%s", strings.Join(args, " "), n.Name, code, stdout, stderr)
	}
	return stdout
}

// View returns the value of a macro.
func (n *Node) View(macro, res string) string {
	n.t.Helper()
	return strings.TrimSpace(n.Adm("view-"+macro, res))
}

// Res returns the value of a link of resource r0.
func (n *Node) Res(name string) string { return n.Link("resource-r0/" + name) }

// waitLimit is the deadline of all waits. Only a hang reaches it.
const waitLimit = 180 * time.Second

// WaitFor waits until cond is true. It fails immediately if marsd ends meanwhile.
func (n *Node) WaitFor(what string, cond func() bool) {
	n.t.Helper()
	if err := n.Process.Await(waitLimit, n.Name+": "+what, cond); err != nil {
		n.t.Fatalf("%v", err)
	}
}

// WaitView waits until a macro of r0 has a value.
func (n *Node) WaitView(macro, want string) {
	n.t.Helper()
	var last string
	defer func() {
		if n.t.Failed() {
			n.t.Logf("%s: view-%s is %q, want %q\n%s", n.Name, macro, last, want, n.Adm("view", "all"))
		}
	}()
	n.WaitFor("view-"+macro+" is "+want, func() bool {
		last = n.View(macro, "r0")
		return last == want
	})
}

// CreateResource creates r0 on a disk and waits for the device.
func (n *Node) CreateResource(disk string) {
	n.t.Helper()
	n.Adm("create-resource", "r0", disk)
	n.Adm("wait-resource", "r0", "is-device")
}

// JoinResource joins r0 with a disk and waits until it is consistent.
func (n *Node) JoinResource(disk string) {
	n.t.Helper()
	n.Adm("join-resource", "r0", disk)
	n.WaitView("is-consistent", "1")
}

// replicate creates r0 on new disks of a, the primary, and b. image is the initial content of the device.
func replicate(a, b *Node, size int) (image []byte, disks map[*Node]string) {
	a.t.Helper()
	disks = map[*Node]string{a: a.Disk("disk", int64(size)), b: b.Disk("disk", int64(size))}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	return make([]byte, size), disks
}

// Primary makes this node primary of r0 by a handover.
func (n *Node) Primary() {
	n.t.Helper()
	n.Adm("primary", "r0")
}

// Settle waits until b has replayed the whole log of a, to which no client may write.
func Settle(a, b *Node) {
	a.t.Helper()
	b.WaitFor("has replayed everything that "+a.Name+" has logged", func() bool {
		va := highestVersion(a, a.Name)
		vb := highestVersion(b, b.Name)
		r := strings.Split(b.Res("replay-"+b.Name), ",")
		pos := strings.Split(va, ",")
		if va == "" || va != vb || len(r) != 3 || len(pos) < 3 || r[0] != pos[1] || r[1] != strings.SplitN(pos[2], ":", 2)[0] || r[2] != "0" {
			return false
		}
		size, err := logLength(filepath.Join(a.Root(), "resource-r0", pos[1]))
		return err != nil || fmt.Sprint(size) == r[1] // the version link of a may be a moment old
	})
}

// highestVersion returns the version link of host with the highest log number, as seen on n.
func highestVersion(n *Node, host string) string {
	links, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "version-*-"+host))
	best := ""
	for _, l := range links {
		if n.Res(filepath.Base(l)) != "" {
			best = filepath.Base(l) // the names are sorted and have equal length
		}
	}
	if best == "" {
		return ""
	}
	return n.Res(best)
}

// Client connects a client to the device of r0.
func (n *Node) Client() *nbdclient.Client { n.t.Helper(); return n.dial("r0") }

func (n *Node) dial(res string) *nbdclient.Client {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(10*time.Second))
	defer cancel()
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(res), Export: res})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	return c
}
