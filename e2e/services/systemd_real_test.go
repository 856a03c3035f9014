//go:build e2e

package services

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// machine runs a real systemd as process 1 in namespaces of its own, for the services of one node. It can write only to
// the node's directory.
type machine struct {
	n      *rig.Node
	cmd    *exec.Cmd
	done   chan struct{}
	pid    int  // process ID of systemd
	up     bool // systemd has completed its start
	cgroup string
}

// bootSystemd runs in the new namespaces. Everything except the node's directory and the runtime directories becomes
// read-only.
const bootSystemd = `set -e
mount -t tmpfs none /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mount --bind $DIR $DIR
mount --bind $DIR/hostname /etc/hostname
mount -o remount,bind,ro /
mount -t tmpfs none /run
mkdir -p /run/systemd/system /run/mars /run/lock
mount --bind $NBD /run/mars
mount -t tmpfs none /etc/systemd
printf '[Manager]\nDefaultEnvironment=ETC_MARSADM=%s MARS_PATH=%s\nDefaultStandardOutput=null\nDefaultTimeoutStopSec=10s\n' $DIR/etc $DIR/etc > /etc/systemd/system.conf
mount --bind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
mount --bind $DIR/console /dev/console
exec env -i PATH="$PATH" container=mars SYSTEMD_UNIT_PATH=/run/systemd/system:$DIR/base SYSTEMD_LOG_TARGET=console ` + container.SystemdPath + ` --system --show-status=no
`

// needSystemd skips the test if systemd or other required programs are missing.
func needSystemd(t testing.TB) {
	t.Helper()
	rig.NeedBlockLayer(t, "unshare", "nsenter", "systemctl", "fusermount3", "mkfs.ext4")
	if _, err := os.Stat(container.SystemdPath); err != nil {
		testutil.Missing(t, "systemd")
	}
}

// boot starts a machine. The test is skipped with a reason if systemd cannot run in namespaces here.
func boot(n *rig.Node) *machine {
	n.T.Helper()
	m := &machine{n: n, done: make(chan struct{}), cgroup: "m" + filepath.Base(n.Cluster.Dir) + "-" + n.Name}
	for _, target := range []string{"default", "basic", "sysinit", "shutdown", "umount", "final", "local-fs", "local-fs-pre"} {
		rig.WriteFile(n.T, n.Path("base/"+target+".target"), 0o644, "[Unit]\n")
	}
	rig.WriteFile(n.T, n.Path("hostname"), 0o644, n.Name+"\n")
	rig.WriteFile(n.T, n.Path("console"), 0o644, "")
	rig.WriteFile(n.T, n.Path("etc/empty"), 0o644, "")
	var said bytes.Buffer
	m.cmd = exec.Command("unshare", "--mount", "bash", "-c", container.BootOwnCgroup, "boot", m.cgroup)
	m.cmd.Env = append(os.Environ(), "BOOT="+bootSystemd, "DIR="+n.Dir, "NBD="+n.NBDDir())
	m.cmd.Stdout, m.cmd.Stderr = &said, &said
	if err := realnode.Spawn(m.cmd); err != nil {
		n.T.Fatal(err)
	}
	go func() { _ = m.cmd.Wait(); close(m.done) }()
	n.T.Cleanup(m.off)
	state := "no process 1"
	ready := func() bool {
		child := container.OnlyChild(m.cmd.Process.Pid) // the script still runs one of its programs
		exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", child))
		if filepath.Base(exe) != "systemd" {
			return false
		}
		m.pid = child
		state, _ = m.run("systemctl", "is-system-running")
		return state == "running"
	}
	for end := time.Now().Add(60 * time.Second); !ready(); {
		select {
		case <-m.done:
			testutil.Skip(n.T, "systemd cannot run in namespaces here: "+rig.OneLine(said.String()))
		case <-time.After(50 * time.Millisecond):
		}
		if time.Now().After(end) {
			testutil.Skip(n.T, "systemd does not come up in namespaces here: "+rig.OneLine(state+" "+m.console()))
		}
	}
	m.up = true
	// This wrapper runs marsadm in the namespaces of the machine.
	n.Bin = n.Path("bin")
	rig.WriteFile(n.T, filepath.Join(n.Bin, "marsadm"), 0o755, "#!/bin/sh\nexec "+strings.Join(m.enter(), " ")+" "+filepath.Join(rig.Bin, "marsadm")+" \"$@\"\n")
	if err := os.Symlink(filepath.Join(rig.Bin, "marsd"), filepath.Join(n.Bin, "marsd")); err != nil && !errors.Is(err, fs.ErrExist) {
		n.T.Fatal(err)
	}
	n.Env = []string{"ETC_MARSADM=" + n.Path("etc"), "MARS_PATH=" + n.Path("etc")}
	return m
}

func (m *machine) enter() []string {
	return []string{"nsenter", "-t", strconv.Itoa(m.pid), "-m", "-p", "-u", "-i", "-C"}
}

// run runs a program on the machine.
func (m *machine) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	line := append(m.enter(), args...)
	out, err := exec.CommandContext(ctx, line[0], line[1:]...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// active returns the state of a unit.
func (m *machine) active(unit string) string {
	out, _ := m.run("systemctl", "is-active", unit)
	return out
}

// cutFuse aborts all FUSE connections of nbdfuse on this machine.
const cutFuse = `list=$(awk '$5 ~ "^/run/nbd-" { split($3, a, ":"); print a[2] }' /proc/self/mountinfo)
[ -n "$list" ] || exit 0
mkdir -p /run/fusectl && mount -t fusectl none /run/fusectl || exit 1
for c in $list; do [ ! -e /run/fusectl/$c ] || echo 1 > /run/fusectl/$c/abort; done`

func (m *machine) console() string {
	b, _ := os.ReadFile(m.n.Path("console"))
	return string(b)
}

// off ends all processes and mounts of the machine. It first aborts the remaining FUSE connections: an nbdfuse that is
// killed below a mounted file system would wait for itself forever.
func (m *machine) off() {
	select {
	case <-m.done:
	default:
		if m.up {
			if out, err := m.run("sh", "-c", cutFuse); err != nil {
				m.n.T.Errorf("%s: fuse: %v: %s", m.n.Name, err, out)
			}
		}
		_ = m.cmd.Process.Kill() // --kill-child ends the others
		<-m.done
	}
	if m.n.T.Failed() && m.pid != 0 {
		m.n.T.Logf("--- console of %s\n%s", m.n.Name, m.console())
	}
	m.pid = 0
	container.RemoveCgroup(m.n.T, m.cgroup)
}

// stackTemplates are the unit templates of released manuals: the device as a file, a file system on it, and a program
// that uses the file system.
var stackTemplates = map[string]string{
	"nbd-@{res}.service": `[Unit]
StopWhenUnneeded=yes
[Service]
RuntimeDirectory=nbd-@{res}
ExecStart=nbdfuse /run/nbd-@{res}/disk nbd+unix:///@{res}?socket=@{socket}
ExecStartPost=sh -c 'until [ -s /run/nbd-@{res}/disk ]; do sleep 0.05; done'
ExecStop=fusermount3 -u /run/nbd-@{res}
TimeoutStartSec=20
`,
	"run-srv-@{res}.mount": `# DEFAULT_STOP
[Unit]
Requires=nbd-@{res}.service
After=nbd-@{res}.service
[Mount]
What=/run/nbd-@{res}/disk
Where=/run/srv/@{res}
Type=ext4
Options=loop
`,
	"app-@{res}.service": `# DEFAULT_START
[Unit]
Requires=run-srv-@{res}.mount
After=run-srv-@{res}.mount
[Service]
ExecStart=sh -c 'echo up @{host} >> /run/srv/@{res}/diary; exec sleep infinity'
ExecStop=sh -c 'echo down @{host} >> /run/srv/@{res}/diary'
`,
}

// TestSystemdReal: a file system and a program on it follow the primary under a real systemd on each node.
func TestSystemdReal(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needSystemd(t)
	c := rig.NewCluster(t, 2, rig.WithArgs("--alive-window", "5s"))
	a, b := c.Nodes[0], c.Nodes[1]
	on := map[*rig.Node]*machine{}
	for _, n := range c.Nodes {
		on[n] = boot(n)
		writeTemplates(n, watchTemplates, stackTemplates)
	}
	disk := a.Disk("disk", 16*rig.MiB)
	rig.Tool(t, "mkfs.ext4", "-q", disk)
	a.CreateResource(disk)
	b.JoinResource(b.Disk("disk", 16*rig.MiB))

	stack := []string{"app-r0.service", "run-srv-r0.mount", "nbd-r0.service"}
	// runsOn waits until all units are active on n, and inactive on the other node.
	runsOn := func(n *rig.Node) {
		t.Helper()
		var state string
		defer func() {
			if t.Failed() {
				t.Logf("services: %s", state)
			}
		}()
		testutil.WaitFor(t, serviceLimit, "services run on "+n.Name+" only", func() bool {
			state = ""
			good := true
			for _, o := range c.Nodes {
				for _, u := range stack {
					s := on[o].active(u)
					good = good && (s == "active") == (o == n)
					state += o.Name + " " + u + " " + s + "; "
				}
			}
			return good && n.Res("systemd-want") == n.Name && n.Res("primary") == n.Name
		})
	}
	diaryIs := func(n *rig.Node, want string) {
		t.Helper()
		var got string
		defer func() {
			if t.Failed() {
				t.Logf("diary %q, want %q", got, want)
			}
		}()
		testutil.WaitFor(t, serviceLimit, "the program has recorded its starts and stops", func() bool {
			got, _ = on[n].run("cat", "/run/srv/r0/diary")
			got = strings.ReplaceAll(got, "\n", ", ")
			return got == want
		})
	}

	a.Adm("set-systemd-unit", "r0", "DEFAULT")
	runsOn(a)
	b.Primary()
	runsOn(b)
	diaryIs(b, "up hosta, down hosta, up hostb")

	// A process uses the file system, so that it cannot be unmounted. The role stays, and the program starts again.
	line := append(on[b].enter(), "sh", "-c", "cd /run/srv/r0 && echo sits && exec sleep infinity")
	sitter := exec.Command(line[0], line[1:]...)
	out, err := sitter.StdoutPipe()
	if err == nil {
		err = realnode.Spawn(sitter)
	}
	if err != nil {
		t.Fatal(err)
	}
	var word [5]byte
	if _, err := out.Read(word[:]); err != nil {
		t.Fatal(err)
	}
	_, said, code := a.Try("primary", "r0")
	if code != 1 || !strings.Contains(said, "services on hostb could not be stopped") || !strings.Contains(said, "wanted on hostb again") {
		t.Errorf("handover while the file system is in use: exit code %d, want 1 and the reason: %s", code, said)
	}
	runsOn(b)
	diaryIs(b, "up hosta, down hosta, up hostb, down hostb, up hostb")
	if _, err := on[b].run("pkill", "-9", "-P", "0", "-x", "sleep"); err != nil {
		t.Logf("kill the process in the file system: %v", err)
	}
	_ = sitter.Process.Kill()
	_ = sitter.Wait()
	a.Primary()
	runsOn(a)

	// The machine of the primary reboots: systemd stops the services first. /run with the units is lost, and `marsadm
	// systemd-trigger`, which the unit of marsd runs, creates them again.
	testutil.WaitFor(t, serviceLimit, "the service of the device has stopped", func() bool {
		// marsd repeats its trigger after a handover, which can start the units once more.
		if out, err := on[a].run("systemctl", "stop", "run-srv-r0.mount"); err != nil {
			t.Logf("%v: %s", err, out)
			return false
		}
		return on[a].active("nbd-r0.service") != "active" && on[a].active("nbd-r0.service") != "deactivating"
	})
	on[a].off()
	a.Kill()
	on[a] = boot(a)
	a.Adm("systemd-trigger", "all")
	if s := on[a].active("app-r0.service"); s == "active" {
		t.Errorf("app-r0.service is %s although marsd does not run", s)
	}
	a.Start()
	runsOn(a)

	a.Adm("secondary", "r0")
	for _, u := range stack {
		if s := on[a].active(u); s == "active" {
			t.Errorf("%s is %s on a secondary, want inactive", u, s)
		}
	}
	a.Adm("set-systemd-unit", "r0", "")
	if left, err := on[a].run("find", "/run/systemd/system", "-name", "*r0*"); left != "" || err != nil {
		t.Errorf("these units still exist: %q %v", left, err)
	}
}

// TestSystemdUnit runs the packaged unit of marsd, with other paths, under a real systemd. The service of a resource
// keeps running over a restart, a kill and a reload of marsd. Package vmtest covers the kernel's block device.
func TestSystemdUnit(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needSystemd(t)
	a := rig.NewCluster(t, 1, rig.Apart()).Nodes[0]
	unit, err := os.ReadFile("../../packaging/systemd/marsd.service")
	if err != nil {
		t.Fatal(err)
	}
	settings, err := filepath.Abs("../../packaging/marsd.conf")
	if err != nil {
		t.Fatal(err)
	}
	own := string(unit)
	paths := ""
	for _, key := range []string{"ExecStart", "ExecReload", "ExecStartPost"} {
		line := regexp.MustCompile(`(?m)^` + key + `=.*\n`).FindString(own)
		if !strings.Contains(line, "/usr/sbin/") {
			t.Fatalf("%s of the unit: %q", key, line)
		}
		paths += key + "=\n" + strings.NewReplacer("/usr/sbin", rig.Bin, "/etc/mars/marsd.conf", settings).Replace(line)
	}
	rig.WriteFile(t, a.Path("base/marsd.service"), 0o644, own)
	rig.WriteFile(t, a.Path("base/marsd.service.d/paths.conf"), 0o644, fmt.Sprintf("[Service]\nEnvironment=MARS_ROOT=%s MARS_NODE=%s MARS_SECRET=%s\n"+
		"Environment=\"MARSD_OPTIONS=--bind %s --nbd-dir %s --kernel-nbd off\"\nStandardError=append:%s\n%s", a.Root(), a.Name, a.Secret, a.Addr, a.NBDDir(), a.LogFile(), paths))
	verify := exec.Command("systemd-analyze", "verify", "--man=no", "marsd.service")
	verify.Env = append(os.Environ(), "SYSTEMD_UNIT_PATH="+a.Path("base")+":")
	if out, err := verify.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v: %s", err, out)
	}
	m := boot(a)
	ctl := func(args ...string) string {
		t.Helper()
		out, err := m.run(append([]string{"systemctl"}, args...)...)
		if err != nil {
			t.Fatalf("systemctl %q: %v: %s\n%s", args, err, out, a.LogFile().Tail(30))
		}
		return out
	}
	show := func(property string) string {
		t.Helper()
		return ctl("show", "--value", "-p", property, "marsd.service")
	}
	writeTemplates(a, watchTemplates, map[string]string{"app-@{res}.service": "# DEFAULT_START\n# DEFAULT_STOP\n[Service]\nExecStart=sleep infinity\n"})
	a.Adm("create-cluster", "--ip="+a.Addr)
	ctl("start", "marsd")
	a.CreateResource(a.Disk("disk", 8*rig.MiB))
	a.Adm("set-systemd-unit", "r0", "DEFAULT")
	testutil.WaitFor(t, serviceLimit, "the service runs", func() bool { return m.active("app-r0.service") == "active" })
	app, pid := ctl("show", "-p", "MainPID", "app-r0.service"), show("MainPID")

	for _, how := range [][]string{{"restart", "marsd"}, {"kill", "-s", "KILL", "marsd"}, {"reload", "marsd"}} {
		ctl(how...)
		testutil.WaitFor(t, serviceLimit, "marsd runs after systemctl "+how[0], func() bool {
			same := show("MainPID") == pid
			return show("ActiveState") == "active" && same == (how[0] == "reload") && (!same || strings.Contains(a.Log(), "stopping to execute the new program"))
		})
		pid = show("MainPID")
		a.Adm("wait-resource", "r0", "is-device")
		a.Client().Close()
		if now := ctl("show", "-p", "MainPID", "app-r0.service"); now != app {
			t.Errorf("systemctl %s has restarted the service of r0: %s, then %s", how[0], app, now)
		}
	}
	ctl("stop", "marsd")
	if result, state := show("Result"), show("ActiveState"); result != "success" || state != "inactive" {
		t.Errorf("after systemctl stop marsd is %s with the result %s, want inactive and success\n%s", state, result, a.LogFile().Tail(30))
	}
}
