package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// useFakeSystemd gives the node its own units and templates, and a systemctl that writes its arguments to the file calls.
func (n *Node) useFakeSystemd() {
	for _, dir := range []string{"units", "etc/systemd-templates"} {
		if err := os.MkdirAll(n.Path(dir), 0o755); err != nil {
			n.t.Fatal(err)
		}
	}
	writeFile(n.t, n.Path("systemctl"), 0o755, "#!/bin/sh\necho \"$@\" >>"+n.Path("calls")+"\n")
	writeFile(n.t, n.Path("calls"), 0o644, "")
	n.Env = []string{"SYSTEMCTL=" + n.Path("systemctl"), "SYSTEMD_TARGET_DIR=" + n.Path("units"),
		"ETC_MARSADM=" + n.Path("etc"), "MARS_PATH=" + n.Path("etc")}
}

// The text of another node's link becomes one argument in a unit, not a second command.
func TestTextOfPeerInUnit(t *testing.T) {
	testutil.Long(t)
	c := firstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	replicate(a, b, mib)
	a.useFakeSystemd()
	writeFile(t, a.Path("etc/systemd-templates/app-@{res}.service"), 0o644,
		"[Service]\nExecStart=/bin/app @eval{%readlink{%{mars}/userspace/option}}\n")
	const text = "x ; /bin/echo from-hostb"
	b.spoilLink("userspace/option", text)
	a.WaitFor("has the link", func() bool { return a.Link("userspace/option") == text })
	a.Adm("set-systemd-unit", "r0", "app-r0.service")
	if unit := string(readFile(t, a.Path("units/app-r0.service"))); !strings.Contains(unit, `ExecStart=/bin/app "`+text+"\"\n") {
		t.Errorf("the text is not quoted:\n%s", unit)
	}
}

// Escape sequences in the links of another node do not reach a terminal.
func TestTextOfPeerOnTerminal(t *testing.T) {
	testutil.Long(t)
	c := firstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	replicate(a, b, mib)
	const text = "x\x1b]0;TITLE\ay"
	a.spoilLink("userspace/note", text)
	b.WaitFor("has the link", func() bool { return b.Link("userspace/note") == text })
	b.Stop() // marsd would correct the next links
	b.spoilLink("resource-r0/actual-hosta/device-users", text)
	b.spoilLink("resource-r0/actual-hosta/open-count", "1")
	note := filepath.Join(b.Root(), "userspace/note")
	for _, args := range []string{"tree", "cat " + note, "get-link " + note, "show r0 --host=hosta", "primary r0 --dry-run"} {
		cmd := exec.Command("script", "-qc", filepath.Join(b.Bin, "marsadm")+" "+args, os.DevNull)
		cmd.Env = b.Environ()
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "\x1b]") || !strings.Contains(string(out), "TITLE") {
			t.Errorf("%s prints the escape sequence, or not the text (%v): %q", args, err, out)
		}
	}
}
