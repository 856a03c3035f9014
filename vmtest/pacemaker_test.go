//go:build e2e

package vmtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/pacemakertest"
	"mars/internal/testkit/testutil"
)

var pacemakerPrograms = []string{
	"corosync", "corosync-cfgtool", "pacemakerd", "cibadmin", "crm_attribute", "crm_mon", "crm_node", "crm_resource", "getopt",
	"lib/pacemaker/pacemaker-attrd", "lib/pacemaker/pacemaker-based", "lib/pacemaker/pacemaker-controld",
	"lib/pacemaker/pacemaker-execd", "lib/pacemaker/pacemaker-fenced", "lib/pacemaker/pacemaker-schedulerd",
}

// pacemakerFiles are the scripts, schemas and units of Pacemaker: patterns below / or /usr, and their directory in the
// guest.
var pacemakerFiles = map[string]string{
	"sbin/crm_master":                      "bin",
	"share/pacemaker/*.*":                  "usr/share/pacemaker",
	"lib/ocf/lib/heartbeat/ocf-*":          "lib/ocf/lib/heartbeat",
	"lib/ocf/resource.d/heartbeat/.ocf-*":  "lib/ocf/resource.d/heartbeat",
	"lib/ocf/resource.d/pacemaker/Dummy":   "lib/ocf/resource.d/pacemaker",
	"lib/systemd/system/corosync.service":  "lib/systemd/system",
	"lib/systemd/system/pacemaker.service": "lib/systemd/system",
}

// WithPacemaker adds Pacemaker to the machine. It follows WithSystemd.
func WithPacemaker() VMOption {
	return func(v *VM) {
		v.t.Helper()
		if err := v.lab.addPacemaker(v.initrd); err != nil {
			v.t.Fatal(err)
		}
	}
}

// addPacemaker appends Pacemaker and Corosync to an initramfs.
func (l *lab) addPacemaker(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	m := newImage(f)
	for _, p := range pacemakerPrograms {
		if err := l.addProgram(m, p); err != nil {
			return err
		}
	}
	for pattern, dir := range pacemakerFiles {
		var files []string
		for _, root := range []string{l.root(), filepath.Join(l.root(), "usr"), "/usr"} {
			found, err := filepath.Glob(filepath.Join(root, pattern))
			if err != nil {
				return err
			}
			files = append(files, found...)
		}
		if len(files) == 0 {
			return fmt.Errorf("%s is in none of the packages and not on this machine", pattern)
		}
		for _, from := range files {
			m.copyFile(filepath.Join(dir, filepath.Base(from)), from)
		}
	}
	return m.close()
}

// preparePacemaker does what the installation of its packages does.
const preparePacemaker = `echo hacluster:x:189:189::/:/bin/false >>/etc/passwd; echo haclient:x:189: >>/etc/group
mkdir -p /var/lib/pacemaker/{cib,pengine,cores,blackbox} /var/log/pacemaker /var/lib/corosync /run/resource-agents /lib/ocf/resource.d/mars
chown -R 189:189 /var/lib/pacemaker /var/log/pacemaker; chmod 1777 /dev/shm
`

// pacemakerResources is what the pcs commands of the manual configure; pcs itself needs Python.
const pacemakerResources = `<configuration>
<resources>
  <primitive id="power" class="stonith" type="fence_power">
    <instance_attributes id="power-parameters">
      <nvpair id="power-list" name="pcmk_host_list" value="hosta,hostb"/>
      <nvpair id="power-check" name="pcmk_host_check" value="static-list"/>
    </instance_attributes>
  </primitive>
  <clone id="r0-clone">
    <meta_attributes id="r0-meta"><nvpair id="r0-promotable" name="promotable" value="true"/></meta_attributes>
    <primitive id="r0" class="ocf" provider="mars" type="device">
      <instance_attributes id="r0-parameters">
        <nvpair id="r0-resource" name="resource" value="r0"/>
        <nvpair id="r0-force" name="force" value="yes"/>
      </instance_attributes>
      <operations>
        <op id="r0-promote-interval-0s" name="promote" interval="0s" timeout="180s"/>
        <op id="r0-demote-interval-0s" name="demote" interval="0s" timeout="180s"/>
        <op id="r0-monitor-interval-10s" name="monitor" interval="10s" role="Promoted"/>
        <op id="r0-monitor-interval-20s" name="monitor" interval="20s" role="Unpromoted"/>
      </operations>
    </primitive>
  </clone>
  <primitive id="srv" class="ocf" provider="pacemaker" type="Dummy"/>
</resources>
<constraints>
  <rsc_colocation id="with" rsc="srv" with-rsc="r0-clone" with-rsc-role="Promoted" score="INFINITY"/>
  <rsc_order id="after" first="r0-clone" first-action="promote" then="srv" then-action="start"/>
</constraints>
<op_defaults><meta_attributes id="defaults"><nvpair id="timeout" name="timeout" value="120s"/></meta_attributes></op_defaults>
</configuration>`

// pacemakerHost is a machine on which systemd runs marsd and Pacemaker.
type pacemakerHost struct{ *Node }

func (h pacemakerHost) Shell(command string) (string, int) {
	h.t.Helper()
	r := h.Try(5*time.Minute, "/bin/bash", "-c", command)
	return r.Stdout + r.Stderr, r.Code
}

func (h pacemakerHost) SwitchOff() { h.PowerCut() }

func (h pacemakerHost) SwitchOn() {
	h.Boot()
	h.start()
}

// start installs everything, because the root file system is new at each boot, and lets systemd start marsd.
func (h pacemakerHost) start() {
	h.t.Helper()
	h.install()
	h.Sh(preparePacemaker + pacemakertest.Configure("10.77.0.1", "10.77.0.2"))
	h.Write("/lib/ocf/resource.d/mars/device", []byte(packaged(h.t, "packaging/ocf/device")), 0o755)
	h.Systemd()
}

// TestPacemaker: Pacemaker adopts a device that is mounted. Then the scenario of package pacemakertest runs on /dev/mars,
// with a real power cut.
func TestPacemaker(t *testing.T) {
	testutil.Soak(t)
	cable, options := NewCable(t), []VMOption{WithSystemd(), WithPacemaker(), WithMemory(1536)}
	a := pacemakerHost{NewNode(t, "hosta", 16*mib, slices.Concat(options, []VMOption{WithCable(cable, 1)})...)}
	b := pacemakerHost{NewNode(t, "hostb", 16*mib, slices.Concat(options, []VMOption{WithCable(cable, 2)})...)}
	a.Create("10.77.0.1")
	b.PutSecret(a.Secret())
	a.start()
	b.start()
	a.Adm("create-resource", "r0", a.DiskPath("data"))
	a.WaitDevice()
	joinCluster(a.Node, b.Node)
	b.Adm("join-resource", "r0", b.DiskPath("data"))
	b.WaitSynced()
	a.MakeFS("ext4")

	c := pacemakertest.Cluster{T: t, A: a, B: b,
		Store: "dd if=/tmp/data of=" + device + " bs=1M conv=fsync", Load: "dd if=" + device + " of=/tmp/device bs=1M"}
	c.Start()
	a.Write("/tmp/resources.xml", []byte(pacemakerResources), 0o644)
	c.Run(a, "cibadmin --modify --allow-create --scope configuration --xml-file /tmp/resources.xml")
	c.Undisturbed()
	if mounts := string(a.Read("/proc/mounts")); !strings.Contains(mounts, " /mnt ext4 rw") {
		t.Fatalf("the file system is not mounted any more:\n%s", mounts)
	}
	a.Umount()
	c.Play()
}
