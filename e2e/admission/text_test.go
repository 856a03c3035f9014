//go:build e2e

package admission

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// useFakeSystemd gives the node its own units and templates, and a systemctl that writes its arguments to the file calls.
func useFakeSystemd(n *rig.Node) {
	for _, dir := range []string{"units", "etc/systemd-templates"} {
		if err := os.MkdirAll(n.Path(dir), 0o755); err != nil {
			n.T.Fatal(err)
		}
	}
	rig.WriteFile(n.T, n.Path("systemctl"), 0o755, "#!/bin/sh\necho \"$@\" >>"+n.Path("calls")+"\n")
	rig.WriteFile(n.T, n.Path("calls"), 0o644, "")
	n.Env = []string{"SYSTEMCTL=" + n.Path("systemctl"), "SYSTEMD_TARGET_DIR=" + n.Path("units"),
		"ETC_MARSADM=" + n.Path("etc"), "MARS_PATH=" + n.Path("etc")}
}

// The text of another node's link becomes one argument in a unit, not a second command.
func TestTextOfPeerInUnit(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	useFakeSystemd(a)
	rig.WriteFile(t, a.Path("etc/systemd-templates/app-@{res}.service"), 0o644,
		"[Service]\nExecStart=/bin/app @eval{%readlink{%{mars}/userspace/option}}\n")
	const text = "x ; /bin/echo from-hostb"
	b.SpoilLink("userspace/option", text)
	a.WaitFor("has the link", func() bool { return a.Link("userspace/option") == text })
	a.Adm("set-systemd-unit", "r0", "app-r0.service")
	if unit := string(rig.ReadFile(t, a.Path("units/app-r0.service"))); !strings.Contains(unit, `ExecStart=/bin/app "`+text+"\"\n") {
		t.Errorf("the text is not quoted:\n%s", unit)
	}
}

// Escape sequences in the links of another node do not reach a terminal.
func TestTextOfPeerOnTerminal(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	const text = "x\x1b]0;TITLE\ay"
	a.SpoilLink("userspace/note", text)
	b.WaitFor("has the link", func() bool { return b.Link("userspace/note") == text })
	b.Stop() // marsd would correct the next links
	b.SpoilLink("resource-r0/actual-hosta/device-users", text)
	b.SpoilLink("resource-r0/actual-hosta/open-count", "1")
	note := filepath.Join(b.Root(), "userspace/note")
	for _, args := range []string{"tree", "cat " + note, "get-link " + note, "show r0 --host=hosta", "primary r0 --dry-run"} {
		cmd := exec.Command("script", "-qc", filepath.Join(b.Bin, "marsadm")+" "+args, os.DevNull)
		cmd.Env = b.Environ()
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "\x1b]") || !strings.Contains(string(out), "TITLE") {
			t.Errorf("%s prints the escape sequence, or not the text (%v): %q", args, err, out)
		}
	}
}
