//go:build e2e

package rig

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/realnode"
)

// Node is one machine: its directories and its marsd.
type Node struct {
	realnode.Node
	T       testing.TB
	Cluster *Cluster
	Index   int // in the nodes of the cluster

	Process *realnode.Process // the last marsd; nil before the first start
	Frozen  bool              // by SIGSTOP
}

// NewNode creates the directories of the i-th node. It does not add the node to c.
func NewNode(c *Cluster, i int, addr string) *Node {
	name := "host" + string(rune('a'+i))
	node, err := realnode.New(Bin, filepath.Join(c.Dir, name), name, addr)
	if err != nil {
		c.T.Fatal(err)
	}
	node.Args = c.opt.args
	if c.Net != nil {
		node.Enter = c.Net.Enter(i, nil)
	}
	if c.Packets != nil {
		node.Enter = c.hosts[i].Enter()
	}
	return &Node{Node: node, T: c.T, Cluster: c, Index: i}
}

// CopySecret gives n the secret of another node.
func (n *Node) CopySecret(from *Node) {
	n.T.Helper()
	b, err := os.ReadFile(from.Secret)
	if err == nil {
		err = os.WriteFile(n.Secret, b, 0o600)
	}
	if err != nil {
		n.T.Fatal(err)
	}
}

// Start starts marsd and returns after its first heartbeat.
func (n *Node) Start() {
	n.T.Helper()
	before := n.Link("actual-" + n.Name + "/time")
	n.StartNoWait()
	n.WaitFor("marsd publishes a heartbeat", func() bool { return n.Link("actual-"+n.Name+"/time") != before })
}

// StartAlone starts marsd, and lets this node serve its resources although their other members are down.
func (n *Node) StartAlone() {
	n.T.Helper()
	n.Start()
	n.ConsentToStart()
}

// ConsentToStart ends the wait of a primary that has started without contact. Unlike marsadm primary --yes, it leaves
// the stamp of the designation as it is.
func (n *Node) ConsentToStart() {
	n.T.Helper()
	n.Hand(`for dir in resource-*/todo-%s; do ln -sfn 1 "$dir/start-alone"; done`, n.Name)
}

// StartNoWait starts marsd without waiting.
func (n *Node) StartNoWait() {
	n.T.Helper()
	n.forgetTestProcess()
	p, err := realnode.Start(n.Marsd(), n.LogFile())
	if err != nil {
		n.T.Fatalf("start marsd of %s: %v", n.Name, err)
	}
	n.Process, n.Frozen = p, false
}

// forgetTestProcess makes the next marsd take this process for a client that has ended: it stands for many clients, and
// none of them reconnects.
func (n *Node) forgetTestProcess() {
	files, _ := filepath.Glob(filepath.Join(n.NBDDir(), ".*.clients"))
	for _, path := range files {
		text, _ := os.ReadFile(path)
		WriteFile(n.T, path, 0o600, strings.ReplaceAll(string(text), fmt.Sprintf(`"pid":%d,`, os.Getpid()), `"pid":0,`))
	}
}

// Running reports whether the marsd process exists.
func (n *Node) Running() bool { return n.Process.Running() }

// Signal sends a signal to marsd, which must run.
func (n *Node) Signal(s syscall.Signal) {
	n.T.Helper()
	if err := n.Process.Signal(s); err != nil {
		n.T.Fatalf("%v to marsd of %s: %v", s, n.Name, err)
	}
}

// Kill kills marsd with SIGKILL.
func (n *Node) Kill() {
	n.T.Helper()
	n.Signal(syscall.SIGKILL)
	_ = n.Process.Wait() // it reports the signal
}

// Freeze stops marsd with SIGSTOP and waits until all its threads have stopped, which can take a moment on a busy
// machine.
func (n *Node) Freeze() {
	n.T.Helper()
	n.Signal(syscall.SIGSTOP)
	n.Frozen = true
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
func (n *Node) Thaw() { n.T.Helper(); n.Signal(syscall.SIGCONT); n.Frozen = false }

// Stop stops marsd with SIGTERM. It must run, and exit without an error.
func (n *Node) Stop() {
	n.T.Helper()
	if !n.Running() {
		n.T.Fatalf("marsd of %s has ended before its stop", n.Name)
	}
	if err := n.Process.Stop(); err != nil {
		n.T.Errorf("stop marsd of %s: %v", n.Name, err)
	}
}

// End stops marsd if it runs.
func (n *Node) End() {
	if n.Running() {
		n.Stop()
	}
}

// Log returns everything that marsd has logged.
func (n *Node) Log() string { return n.LogFile().Text() }

// CheckLog fails the test if a log contains a panic or a data race, and prints the log of a failed test.
func (n *Node) CheckLog() {
	if crash := n.LogFile().Crash(); crash != "" {
		n.T.Errorf("marsd of %s has crashed:\n%s", n.Name, crash)
	}
	if n.T.Failed() {
		n.T.Logf("%s", n.LogFile().Tail(60))
	}
}

// Res returns the value of a link of resource r0.
func (n *Node) Res(name string) string { return n.Link("resource-r0/" + name) }

// WaitLimit is the deadline of all waits. Only a hang reaches it.
const WaitLimit = 180 * time.Second

// WaitFor waits until cond is true. It fails immediately if marsd ends meanwhile.
func (n *Node) WaitFor(what string, cond func() bool) {
	n.T.Helper()
	if err := n.Process.Await(WaitLimit, n.Name+": "+what, cond); err != nil {
		n.T.Fatalf("%v", err)
	}
}
