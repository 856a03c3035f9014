//go:build e2e

package released

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"mars/e2e/internal/rig"
)

// current stands for today's programs in a list of versions.
const current = "today"

// install replaces the programs of a node, as a package does. A running marsd continues.
func install(n *rig.Node, version string) {
	n.T.Helper()
	programs := rig.Bin
	if version != current {
		programs = rig.ReleasedBin(n.T, version)
	}
	n.Bin = n.Path("bin")
	if err := os.MkdirAll(n.Bin, 0o700); err != nil {
		n.T.Fatal(err)
	}
	rig.Tool(n.T, "ln", "-sfn", filepath.Join(programs, "marsd"), filepath.Join(programs, "marsadm"), n.Bin)
}

// reloadTo installs a version, and returns when its marsd has replaced the running one. The node must have got its
// present programs from install, too.
func reloadTo(n *rig.Node, version string) {
	n.T.Helper()
	starts := strings.Count(n.Log(), "node runs")
	install(n, version)
	n.Signal(syscall.SIGUSR2)
	n.WaitFor("runs the marsd of "+version, func() bool { return strings.Count(n.Log(), "node runs") > starts })
	running := fmt.Sprintf("/proc/%d/exe", n.Process.Pid)
	if _, err := rig.TryTool(n.T, "test", running, "-ef", filepath.Join(n.Bin, "marsd")); err != nil {
		n.T.Fatalf("the reload of %s has not started the marsd of %s", n.Name, version)
	}
}

// changeAll ends marsd on all nodes in some way, and then starts that of a version. That is the way to skip a release.
func changeAll(c *rig.Cluster, end func(*rig.Node), version string) {
	c.T.Helper()
	for _, n := range c.Nodes {
		end(n)
	}
	for _, n := range c.Nodes {
		install(n, version)
		n.Start()
	}
}

// crashTo kills marsd, and starts that of a version.
func crashTo(n *rig.Node, version string) {
	n.T.Helper()
	n.Kill()
	install(n, version)
	n.Start()
}
