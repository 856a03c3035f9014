//go:build e2e

package services

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The pages that create a cluster.
const (
	installPage = "docs/start/INSTALL.md"
	byHandPage  = "docs/start/BY-HAND.md"
	trialPage   = "docs/start/TRY.md"
)

// setupSteps returns the commands that lead from the package to a volume.
func setupSteps(t testing.TB) []step {
	install, _ := manualPage(t, installPage, "Install the package")
	first, _ := manualPage(t, installPage, "First cluster")
	return append(install, first...)
}

// withToken replaces a command with the placeholder TOKEN by the invitation in the output of earlier commands.
func withToken(command, said string) string {
	rest, joins := strings.CutPrefix(command, "MARS_TOKEN=TOKEN ")
	if !joins {
		return command
	}
	return regexp.MustCompile(`(?m)^MARS_TOKEN=\S+ ` + regexp.QuoteMeta(rest)).FindString(said)
}

// freshMachine has the package file and a share. It lacks the rules by which images of containers omit services and manuals.
const freshMachine = `rm -rf /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d /var/lib/apt/lists/*
cp /srv/files/*.deb /; mkdir -p /archive /srv/mars; mount --bind /srv/files/archive /archive
mount -t tmpfs -o size=3G tmpfs /srv/mars`

// TestManualInstall: the eight commands of INSTALL give a mount that is replicated, verified and archived, and that fails over
// by itself.
func TestManualInstall(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	list := setupSteps(t)
	if len(list) != 8 {
		t.Fatalf("%s needs %d commands", installPage, len(list))
	}
	// The package gets the programs under test, which saves a static build.
	files := filepath.Dir(buildPackagesWith(t, []string{"BUILD=install -D -t $(BIN) " + rig.Bin + "/marsd " + rig.Bin + "/marsadm; :"}, "1.0", "deb")[0])
	if err := os.Mkdir(filepath.Join(files, "archive"), 0o700); err != nil {
		t.Fatal(err)
	}
	hosts := manualHosts[:3]
	w, on := rig.NewNetwork(t, len(hosts)), map[string]*container.Terminal{}
	for i, host := range hosts {
		on[host] = container.NewTerminal(t, manualEnv, container.Boot(t, host, w.Nodes[i], freshMachine, files).Enter()...)
	}
	var said string
	typeSteps(t, list, func(host, command string) (string, int) {
		command = withToken(command, said)
		out, status := on[host].Run(command)
		said += out
		if status != 0 {
			t.Fatalf("%s# %s: exit status %d\n%s", host, command, status, said)
		}
		return out, status
	})
	await := func(host, command string) (out string) {
		t.Helper()
		if err := testutil.Poll(2*time.Minute, command, func() bool {
			var status int
			out, status = on[host].Run(command + " || { sleep 0.5; false; }")
			return status == 0
		}); err != nil {
			report, _ := on[host].Run("marsadm status")
			t.Fatalf("%s: %v\n%s%s%s", host, err, said, out, report)
		}
		return strings.TrimSpace(out)
	}
	const text = "written-on-hosta"
	await("hosta", "findmnt -no OPTIONS /srv/db | grep nosuid,nodev && echo "+text+" >/srv/db/file && sync -f /srv/db")
	standby := await("hosta", `readlink /mars/resource-db/actual-hosta/role-record | grep -oP '"node":"\Khost[bc]'`)
	await(standby, "grep -qzF "+text+" /mars/resource-db/data-"+standby)
	await("hosta", "marsadm export | grep verify-interval && marsadm verify db")
	await("hosta", "marsadm archive wait db")
	await("hosta", "marsadm restore offsite /tmp/db.img --key /etc/mars/keys/restore.key && "+
		"{ e2fsck -p /tmp/db.img; debugfs -R 'cat file' /tmp/db.img | grep "+text+"; }")
	await(standby, "grep -rq MARS-SIGNING-KEY /etc/mars && ! grep -r AGE-SECRET-KEY /etc/mars")
	await("hosta", "marsadm check")
	w.IP("-n", w.Hub, "link", "set", rig.BridgePort(slices.Index(hosts, "hosta")), "down")
	await(standby, "grep "+text+" /srv/db/file")
}
