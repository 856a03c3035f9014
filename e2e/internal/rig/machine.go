//go:build e2e

package rig

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// ServeWeb restarts marsd on all nodes with its HTTP server.
func (c *Cluster) ServeWeb() {
	for _, n := range c.Nodes {
		n.Stop()
		n.Args = append(slices.Clone(n.Args), "--http", n.Addr+WebPort)
		n.Start()
	}
}

// KeepTree copies the /mars of a stopped node and returns a function that restores it.
func KeepTree(n *Node, name string) (back func()) {
	n.T.Helper()
	copied := n.Path(name)
	Tool(n.T, "rm", "-rf", copied)
	Tool(n.T, "cp", "-a", "--sparse=always", n.Root(), copied)
	return func() {
		n.T.Helper()
		Tool(n.T, "rm", "-rf", n.Root())
		Tool(n.T, "cp", "-a", "--sparse=always", copied, n.Root())
	}
}

// Rebuild simulates a machine that was reinstalled with its old name and address and joins the cluster of peer again.
// Its marsd must not run.
func (n *Node) Rebuild(peer *Node) {
	n.T.Helper()
	Tool(n.T, "rm", "-rf", n.Root())
	if err := os.Mkdir(n.Root(), 0o700); err != nil {
		n.T.Fatal(err)
	}
	n.Start()
	n.Adm("join-cluster", peer.Name, peer.Addr, "--ip="+n.Addr)
	n.WaitFor("knows the resource", func() bool { return n.Res("primary") != "" && n.Res("data-"+n.Name) != "" })
}

// SaveMachine copies /mars and the disk of a stopped node, and returns a function that restores both.
func (n *Node) SaveMachine(disk string) (restore func()) {
	n.T.Helper()
	back := KeepTree(n, "snapshot")
	Tool(n.T, "cp", "-a", "--sparse=always", disk, disk+".snapshot")
	return func() {
		n.T.Helper()
		back()
		Tool(n.T, "cp", "-a", "--sparse=always", disk+".snapshot", disk)
	}
}

// RestartWithDevice kills marsd, starts it again, and waits for the device.
func (n *Node) RestartWithDevice() {
	n.Kill()
	n.Start()
	n.Adm("wait-resource", "r0", "is-device")
}

// ServeAt restarts marsd with the NBD port at the address of a node, and returns the options of a client.
func (n *Node) ServeAt(owner *Node) string {
	n.Stop()
	n.Args = append(slices.Clone(n.Args), "--nbd-tcp", owner.Addr+":10809", "--nbd-tls", "off")
	n.Start()
	return "file.server.type=inet,file.server.host=" + owner.Addr + ",file.server.port=10809,file.export=r0,file.reconnect-delay="
}

// TakeAddressOf moves the NBD port of a dead primary to its successor, which needs a restart on one machine. Call it after
// the failover, because a successor that was down cannot prove that it has all flushed writes.
func (n *Node) TakeAddressOf(dead *Node) {
	n.ServeAt(dead)
	n.AlwaysConsent()
	n.Adm("primary", "r0") // ends the wait for the dead node
}

// WithDevices starts a node that creates its block devices in a directory of its own.
func WithDevices(t *testing.T) *Node {
	NeedBlockLayer(t)
	a := NewCluster(t, 1).Nodes[0]
	a.RestartWithDevices()
	return a
}

// MakeSecret creates the secret with the command of docs/start/MIGRATION.md.
func (n *Node) MakeSecret() {
	n.T.Helper()
	command := func(dir, file string) string {
		return "umask 077; mkdir -p " + dir + "; od -An -tx1 -N32 /dev/urandom | tr -d ' \\n' >" + file
	}
	line := command(filepath.Dir(n.Secret), n.Secret)
	if !strings.Contains(string(ReadFile(n.T, Repository+"/docs/start/MIGRATION.md")), command("/etc/mars", "/etc/mars/secret")) {
		n.T.Error("docs/start/MIGRATION.md lacks the command with which this test creates the secret")
	}
	if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil {
		n.T.Fatalf("%v: %s", err, out)
	}
}

// Readdress sets the addresses of the nodes to those of this test, as after a move to another network. marsd must not
// run yet.
func Readdress(nodes ...*Node) {
	for _, n := range nodes {
		for _, o := range nodes {
			n.Adm("lowlevel-set-host-ip", o.Name, o.Addr)
		}
	}
}

// RunVersion starts both nodes with the programs of a version; "" is today's.
func (c *Cluster) RunVersion(version string) {
	c.T.Helper()
	for _, n := range c.Nodes {
		n.Bin = Bin
		if version != "" {
			n.Bin = ReleasedBin(c.T, version)
		}
		n.Start()
	}
}

// Reload runs marsd reload with further arguments, and returns when the next marsd serves r0.
func (n *Node) Reload(args ...string) {
	n.T.Helper()
	before := strings.Count(n.Log(), "device appears")
	n.ReloadNoWait(args...)
	n.WaitFor("serves the device again", func() bool { return strings.Count(n.Log(), "device appears") > before })
}

// ReloadNoWait runs marsd reload with further arguments.
func (n *Node) ReloadNoWait(args ...string) {
	n.T.Helper()
	cmd := n.Marsd(args...)
	cmd.Args = slices.Insert(cmd.Args, 1, "reload")
	if out, err := cmd.CombinedOutput(); err != nil {
		n.T.Fatalf("reload: %v: %s", err, out)
	}
}

// RestartWithDevices restarts marsd with a directory of its own for the links to block devices.
func (n *Node) RestartWithDevices() {
	n.T.Helper()
	n.Stop()
	n.Args = append(n.Args, "--dev-dir", n.Path("dev"))
	n.Start()
}

// WebPort is the port of marsd --http in these tests.
const WebPort = ":7780"

// Web requests a path from the HTTP server of marsd.
func (n *Node) Web(path string) (code int, body string, err error) {
	c := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := c.Get("http://" + n.Addr + WebPort + path)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	return res.StatusCode, string(b), err
}

// Invite returns the words of the command that marsadm invite prints for a node. The token replaces its reference.
func (n *Node) Invite(guest *Node, options ...string) []string {
	n.T.Helper()
	before, command, _ := strings.CutLast(n.Adm(append([]string{"invite", guest.Name}, options...)...), "marsadm ")
	_, token, _ := strings.Cut(before, "MARS_TOKEN=")
	command = strings.Replace(command, "env:MARS_TOKEN", token, 1)
	return append(strings.Fields(command), "--ip="+guest.Addr)
}

// KeyFile returns the path of the node's key.
func (n *Node) KeyFile() string { return n.Secret + "." + n.Name + ".key" }
