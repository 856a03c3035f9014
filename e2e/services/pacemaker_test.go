//go:build e2e

package services

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/pacemakertest"
	"mars/internal/testkit/testutil"
)

// installPacemaker prepares a machine with Pacemaker, without its web service. Its tree, secret and disk are outside of
// the container, and outlast it.
const installPacemaker = container.InstallBuilt + `
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
DEBIAN_FRONTEND=noninteractive dpkg --force-unsafe-io -i /srv/files/*.deb >/dev/null
ln -sf /dev/null /etc/systemd/system/pcsd.service; ln -sf /dev/null /etc/systemd/system/pcsd-ruby.service
for dir in /mars /etc/mars /srv/disks; do
  mkdir -p -m 700 $dir /srv/files/$NAME$dir; cp -an $dir/. /srv/files/$NAME$dir; mount --bind /srv/files/$NAME$dir $dir; done
`

// pacemakerHost is a container with Pacemaker.
type pacemakerHost struct {
	t                  *testing.T
	name, netns, files string
	machine            *container.Machine
	shell              *container.Terminal
}

func (h *pacemakerHost) Shell(command string) (string, int) { return h.shell.Run(command) }

func (h *pacemakerHost) SwitchOff() { h.machine.Off() }

func (h *pacemakerHost) SwitchOn() {
	h.t.Helper()
	h.machine = container.Boot(h.t, h.name, h.netns, installPacemaker+pacemakertest.Configure("10.0.0.1", "10.0.0.2"), h.files)
	h.shell = container.NewTerminal(h.t, []string{"HOME=/root", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, h.machine.Enter()...)
	if out, status := h.Shell("systemctl start marsd"); status != 0 {
		h.t.Fatalf("start marsd on %s: %s", h.name, out)
	}
}

// TestPacemaker: the scenario of package pacemakertest in two containers, which are set up by the commands of the manual.
func TestPacemaker(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	files := filepath.Join(rig.WorkDir(t), "files")
	if err := os.MkdirAll(filepath.Join(files, "partial"), 0o755); err != nil {
		t.Fatal(err)
	}
	get := exec.Command("apt-get", "-qq", "-y", "--download-only", "--no-install-recommends", "-o", "Dir::Cache::archives="+files, "install", "corosync", "pacemaker", "pacemaker-cli-utils", "pcs")
	if out, err := get.CombinedOutput(); err != nil {
		testutil.Skip(t, "the packages of Pacemaker cannot be fetched: "+rig.OneLine(string(out)))
	}
	w := rig.NewNetwork(t, 2)
	a := &pacemakerHost{t: t, name: "hosta", netns: w.Nodes[0], files: files}
	b := &pacemakerHost{t: t, name: "hostb", netns: w.Nodes[1], files: files}
	a.SwitchOn()
	b.SwitchOn()
	const uri = "'nbd+unix:///r0?socket=/run/mars/r0.sock'"
	c := pacemakertest.Cluster{T: t, A: a, B: b, Store: "nbdcopy --flush /tmp/data " + uri, Load: "nbdcopy " + uri + " /tmp/device"}
	c.Run(a, "truncate -s 16M /srv/disks/r0; marsadm create-cluster --ip=10.0.0.1 && marsadm create-resource r0 /srv/disks/r0 && marsadm wait-resource r0 is-device")
	rig.CopyFile(a.machine.Path("/etc/mars/secret"), b.machine.Path("/etc/mars/secret"))
	c.Run(b, "truncate -s 16M /srv/disks/r0; marsadm join-cluster hosta 10.0.0.1 --ip=10.0.0.2 && marsadm join-resource r0 /srv/disks/r0 && marsadm wait-resource r0 is-consistent")
	c.Start()
	for _, line := range []string{
		"pcs stonith create power fence_power pcmk_host_list=hosta,hostb pcmk_host_check=static-list",
		"pcs resource create r0 ocf:mars:device resource=r0 force=yes promotable notify=false",
		"pcs resource create srv ocf:pacemaker:Dummy",
		"pcs constraint colocation add srv with Promoted r0-clone INFINITY",
		"pcs constraint order promote r0-clone then start srv",
	} {
		c.Run(a, line)
	}
	c.Play()
}
