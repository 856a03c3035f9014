//go:build e2e

package vmtest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// withServices is the VMOption for the machines of tryServiceKeys.
func withServices(v *VM) {
	WithDisk("pool", 2*gib, "", "")(v)
	withImage(func(l *lab, m *image) error {
		if err := l.addProgram(m, "wipefs"); err != nil {
			return err
		}
		return l.addSystemd(m)
	})(v)
}

// serviceFile takes the size in MiB and the file system.
const serviceFile = "resources: {db: {size: %dM, copies: 2, filesystem: %s, mount: /mnt, units: [app.service]}}\n"

// loggingUnit uses /mnt, and adds the name of its machine to a file there at each start.
const loggingUnit = `[Service]
WorkingDirectory=/mnt
ExecStartPre=/bin/sh -c 'cat /proc/sys/kernel/hostname >>starts'
ExecStart=/bin/sleep infinity
`

// tryServiceKeys lets marsd format and mount a device of the kernel. A reload and a resize interrupt nothing, and a
// handover takes the service along. Nothing may be mounted on /mnt.
func tryServiceKeys(t *testing.T, fs string, from, to *Node) {
	nodes := []*Node{from, to}
	defer func() {
		if t.Failed() {
			t.Log(from.tail(), to.tail()) // under systemd, marsd logs to the console
		}
	}()
	for _, n := range nodes {
		n.allowService()
	}
	for _, n := range nodes {
		from.WaitFor(waitTimeout, n.name+" offers its pool", func() bool { return from.Link("actual-"+n.name+"/pool-fast") != "" })
	}
	from.Adm("wait-cluster")
	size := pairSize(fs) / mib
	from.Write("/tmp/cluster.yaml", fmt.Appendf(nil, serviceFile, size, fs), 0o644)
	from.Adm("apply", "--wait", "/tmp/cluster.yaml")
	if from.Link("resource-db/primary") == to.name {
		from, to = to, from
	}
	from.wantService(fs, from.name)

	w := from.StartWriter()
	w.More(20)
	from.Run("/bin/systemctl", "reload", "marsd")
	w.More(20)
	if !from.limitedUblk() {
		before := from.mountedMiB()
		from.Adm("wait-cluster")
		from.Adm("resize", "db", fmt.Sprintf("%dM", size+32))
		from.WaitFor(waitTimeout, "the file system has grown", func() bool { return from.mountedMiB() > before+16 })
		w.More(20)
	}
	w.Stop()
	from.wantService(fs, from.name)

	to.Adm("wait-cluster")
	to.WaitFor(2*waitTimeout, "db is consistent", func() bool { return strings.TrimSpace(to.Adm("view-is-consistent", "db")) == "1" })
	to.Adm("primary", "db")
	to.wantService(fs, from.name, to.name)
	w.MoveTo(to)
	w.Verify()
	if from.unitActive("app.service") || from.Exists("/mnt/starts") {
		t.Errorf("%s, a secondary, runs the application, or has its files", from.name)
	}
}

// allowService replaces marsd by one that systemd runs, and that has a pool.
func (n *Node) allowService() {
	n.t.Helper()
	n.StopMarsd()
	n.install()
	n.Sh("mkfs.ext4 -q -F /dev/disk/pool; mkdir /pool; mount -t ext4 /dev/disk/pool /pool")
	settings := "pools = fast dir=/pool site=" + n.name + "\nallow-services = /mnt,app.service\n"
	n.Write("/etc/mars/marsd.conf", []byte(settings), 0o644)
	n.Write("/etc/systemd/system/app.service", []byte(loggingUnit), 0o644)
	n.Systemd()
}

// wantService demands that the application runs on a device of the driver, and has had exactly these starts.
func (n *Node) wantService(fs string, starts ...string) {
	n.t.Helper()
	n.WaitFor(waitTimeout, "the service runs", func() bool {
		return strings.Contains(n.Link("resource-db/actual-"+n.name+"/service"), `"state":"running"`)
	})
	n.wantMount(fs)
	if got := string(n.Read("/mnt/starts")); got != strings.Join(starts, "\n")+"\n" {
		n.t.Errorf("the application has started on %q, want %q", got, starts)
	}
	if !n.unitActive("app.service") {
		n.t.Errorf("%s does not run the application", n.name)
	}
}

// wantMount demands that /mnt has a file system of that type on a device of the driver.
func (n *Node) wantMount(fs string) {
	n.t.Helper()
	mount := n.Sh(`grep ' /mnt ' /proc/mounts | while read -r source _ type _; do echo "$type $(readlink -f "$source")"; done`)
	if !strings.HasPrefix(mount, fs+" /dev/"+driver()) {
		n.t.Errorf("%s has mounted %q", n.name, mount)
	}
}

// mountedMiB returns the size of the file system on /mnt.
func (n *Node) mountedMiB() int {
	n.t.Helper()
	size, err := strconv.Atoi(strings.TrimSpace(n.Sh("df -Pm /mnt | awk 'END{print $2}'")))
	if err != nil {
		n.t.Fatal(err)
	}
	return size
}
