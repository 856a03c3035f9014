//go:build e2e

package vmtest

import (
	"os"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestServiceTemplates: with the shipped templates, a mount and its application follow the role.
func TestServiceTemplates(t *testing.T) {
	testutil.Soak(t)
	n := NewNode(t, "hosta", smallSize, WithSystemd())
	n.Create("127.0.0.1")
	n.install()
	n.Sh("mkdir -p /etc/marsadm/systemd-templates")
	const examples = "packaging/examples/systemd-templates/"
	templates, err := os.ReadDir("../" + examples)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range templates {
		n.Write("/etc/marsadm/systemd-templates/"+f.Name(), []byte(packaged(t, examples+f.Name())), 0o644)
	}
	n.Write("/bin/app", []byte("#!/bin/sh\ncd $1 && echo started >>log && exec sleep infinity\n"), 0o755)
	n.Systemd()
	n.Adm("create-resource", "r0", n.DiskPath("data"))
	n.WaitDevice()
	n.Run("/bin/mkfs.ext4", "-q", "-F", device)
	waitStarts := func(want int) {
		t.Helper()
		n.WaitFor(waitTimeout, "the application has started on the file system", func() bool {
			return strings.Count(n.Try(stepLimit, "/bin/busybox", "cat", "/srv/r0/log").Stdout, "started") == want
		})
	}

	n.Adm("set-systemd-unit", "r0", "DEFAULT")
	waitStarts(1)
	n.Adm("secondary", "r0")
	n.WaitNoDevice()
	if n.unitActive("app-r0.service") || n.Exists("/srv/r0/log") {
		t.Error("a secondary runs the application, or has its files")
	}
	n.Adm("primary", "r0")
	waitStarts(2)
	n.NoKernelErrors()
}
