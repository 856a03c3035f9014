//go:build e2e

package services

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// watchTemplates are the units of mars(5) that react to commands from other nodes.
var watchTemplates = map[string]string{
	"mars-@{res}-trigger.path": `# WATCH_START
# ALWAYS_START
# ALSO=mars-@{res}-trigger.service
[Unit]
StartLimitIntervalSec=0
[Path]
PathModified=@{resdir}/systemd-trigger
`,
	"mars-@{res}-trigger.service": `[Unit]
StartLimitIntervalSec=0
[Service]
Type=oneshot
ExecStart=@{marsadm} --root=@{mars} --node=@{node} systemd-trigger-extern @{res}
`,
}

// serviceLimit is the time limit for services to follow the primary.
const serviceLimit = 60 * time.Second

func writeTemplates(n *rig.Node, sets ...map[string]string) {
	n.T.Helper()
	for _, set := range sets {
		for name, text := range set {
			rig.WriteFile(n.T, n.Path("etc/systemd-templates/"+name), 0o644, text)
		}
	}
}

// TestSystemdStandIn: services follow the primary. A .script unit controls them, and a stand-in for systemd on each
// node keeps the device open as a program would.
func TestSystemdStandIn(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs("--alive-window", "5s"))
	a, b := c.Nodes[0], c.Nodes[1]
	d := &diary{}
	sys := map[*rig.Node]*standIn{}
	for _, n := range c.Nodes {
		sys[n] = newStandIn(n, d)
		writeTemplates(n, watchTemplates, map[string]string{
			"stack-@{res}.script": "#!/bin/sh\n# DEFAULT_START\n# DEFAULT_STOP\n# ALSO=app-@{res}.service\nexec systemctl $1 app-@{res}.service\n",
			"app-@{res}.service":  "[Service]\nExecStart=hold @{dev}\n",
		})
	}
	a.CreateResource(a.Disk("disk", 8*rig.MiB))
	b.JoinResource(b.Disk("disk", 8*rig.MiB))

	seen := 0
	// happened waits until the services have recorded exactly the wanted events since the last call.
	happened := func(what, want string) {
		t.Helper()
		var got string
		defer func() {
			if t.Failed() {
				t.Logf("%s: %q, want %q", what, got, want)
			}
		}()
		testutil.WaitFor(t, serviceLimit, what, func() bool {
			got, _ = d.since(seen)
			if got != want && len(got) >= len(want) {
				t.Fatalf("%s: the services did %q, want %q", what, got, want)
			}
			return got == want
		})
		_, seen = d.since(0)
	}
	runsOn := func(n *rig.Node) {
		t.Helper()
		for _, o := range c.Nodes {
			if got := sys[o].isActive("app-r0.service"); got != (o == n) {
				t.Errorf("the services on %s are active: %v, want the contrary", o.Name, got)
			}
			want, name := "", "no node"
			if n != nil {
				want, name = n.Name, n.Name
			}
			if w, p := o.Res("systemd-want"), o.Res("primary"); n != nil && (w != want || p != want) {
				t.Errorf("on %s the link systemd-want is %q and primary is %q, want %s for both", o.Name, w, p, name)
			}
		}
	}

	a.Adm("set-systemd-unit", "r0", "DEFAULT")
	happened("the services start where the primary is", "hosta starts run 1")
	a.WaitFor("counts the service as a user of the device", func() bool { return a.Res("actual-hosta/open-count") == "1" })

	b.Primary()
	happened("handover", "hosta stops; hostb starts run 2")
	runsOn(b)

	// The services on hostb cannot be stopped. The role and the services stay there.
	sys[b].setStuck(true)
	_, said, code := a.Try("primary", "r0")
	if code != 1 || !strings.Contains(said, "services on hostb could not be stopped") || !strings.Contains(said, "wanted on hostb again") {
		t.Errorf("handover while services cannot be stopped: exit code %d, want 1 and the reason: %s", code, said)
	}
	b.WaitFor("the services are wanted on hostb again", func() bool { return b.Res("systemd-want") == b.Name })
	sys[b].setStuck(false) // not earlier, or another attempt could stop the services
	happened("a refused handover", "")
	runsOn(b)
	if on := b.Res("actual-hostb/if-on") + b.Res("actual-hostb/is-primary"); on != "11" {
		t.Errorf("if-on and is-primary on hostb are %q after the failed handover, want 11", on)
	}
	a.Primary()
	happened("handover after all", "hostb stops; hosta starts run 3")

	// The device disappears with marsd without stopping the services. They open it again when marsd is back.
	sys[a].setCalm(true)
	a.Kill()
	a.Start()
	happened("after kill -9", "hosta starts run 4")
	a.Stop()
	a.Start()
	happened("after a restart", "hosta starts run 5")
	sys[a].setCalm(false)
	runsOn(a)

	// Commands on the other node.
	b.Adm("set-systemd-want", "r0", "(none)")
	happened("the services are wanted nowhere", "hosta stops")
	b.Adm("set-systemd-want", "r0", "hosta")
	happened("the services are wanted again", "hosta starts run 6")
	a.Adm("secondary", "r0")
	happened("the primary leaves", "hosta stops")
	runsOn(nil)
	b.Primary()
	happened("without an earlier primary", "hostb starts run 7")
	runsOn(b)

	b.Adm("set-systemd-unit", "r0", "")
	happened("without units", "hostb stops")
	if left, _ := filepath.Glob(filepath.Join(sys[b].dir, "*")); len(left) > 0 {
		t.Errorf("these units still exist: %q", left)
	}
	if _, err := os.Stat(b.Path("etc/systemd-generated-scripts/stack-r0.script")); err == nil {
		t.Error("the generated script still exists")
	}
}
