//go:build e2e

package vmtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// systemdPrograms are added for machines with systemd.
var systemdPrograms = []string{
	"lib/systemd/systemd", "lib/systemd/systemd-shutdown", "lib/systemd/system-generators/systemd-fstab-generator",
	"systemctl", "systemd-analyze", "udevadm", "mount", "umount", "lsblk",
	"findmnt", "systemd-escape", "realpath", "sed", // for the generator
}

// systemdFiles are the units and rules of a host that matter to block devices.
var systemdFiles = []string{
	"systemd/system/*.target", "systemd/system/systemd-udev*", "systemd/system/systemd-poweroff.service", "systemd/system/systemd-reboot.service",
	"udev/rules.d/50-udev-default.rules", "udev/rules.d/60-block.rules", "udev/rules.d/60-persistent-storage.rules", "udev/rules.d/99-systemd.rules",
}

// systemdLinks are as on a host; /bin has all programs.
var systemdLinks = map[string]string{
	"bin/sh":  "/bin/bash", // mount and umount of util-linux, not the built-in ones of busybox's shell
	"usr/bin": "/bin", "usr/sbin": "/bin", "sbin": "/bin", "usr/lib": "/lib",
	"lib/systemd/systemd-udevd":                                            "/bin/udevadm",
	"lib/systemd/system/sysinit.target.wants/systemd-udevd.service":        "../systemd-udevd.service",
	"lib/systemd/system/sysinit.target.wants/systemd-udev-trigger.service": "../systemd-udev-trigger.service",
}

// systemdTexts is the configuration. Services log to the console.
var systemdTexts = map[string]string{
	"etc/group":               "root:x:0:\ndisk:x:6:\nkvm:x:104:\n",
	"etc/machine-id":          "6d617273766d00000000000000000001\n",
	"etc/systemd/system.conf": "[Manager]\nDefaultStandardOutput=tty\n",
}

// WithSystemd makes a machine on which Systemd can be called.
func WithSystemd() VMOption { return withImage((*lab).addSystemd) }

// addSystemd adds systemd and udev.
func (l *lab) addSystemd(m *image) error {
	list := systemdPrograms
	if _, err := l.find("lib/systemd/systemd-executor", "", "usr"); err == nil { // systemd 255 and newer
		list = append(list[:len(list):len(list)], "lib/systemd/systemd-executor")
	}
	for _, p := range list {
		if err := l.addProgram(m, p); err != nil {
			return err
		}
	}
	for _, pattern := range systemdFiles {
		for _, lib := range []string{filepath.Join(l.root(), "lib"), filepath.Join(l.root(), "usr/lib"), "/lib"} {
			files, err := filepath.Glob(filepath.Join(lib, pattern))
			if err != nil {
				return err
			}
			for _, from := range files {
				if data, err := os.ReadFile(from); err == nil { // *.wants are directories
					m.file("lib/"+strings.TrimPrefix(from, lib+"/"), 0o644, data)
				}
			}
		}
	}
	for name, text := range systemdTexts {
		m.file(name, 0o644, []byte(text))
	}
	for name, target := range systemdLinks {
		m.dir(filepath.Dir(name))
		m.entry(name, 0o120777, []byte(target))
	}
	return nil
}

// Systemd lets systemd take over as the first process, and waits until it has started everything.
func (n *Node) Systemd() {
	n.t.Helper()
	n.Run("/bin/busybox", "kill", "-USR1", "1")
	var state string
	defer func() {
		if n.t.Failed() {
			n.t.Logf("systemd: %s\n%s", state, n.tail())
		}
	}()
	n.WaitFor(2*waitTimeout, "systemd is up", func() bool {
		r := n.Try(stepLimit, "/bin/sh", "-c", "sleep 1; systemctl is-system-running") // each look takes the processor from the boot
		state = strings.TrimSpace(r.Stdout + r.Stderr)
		return state == "running" || state == "degraded"
	})
	if state != "running" {
		n.t.Errorf("systemd is %s: %s", state, n.Run("/bin/systemctl", "--failed", "--no-legend", "--plain"))
	}
}

// packaged returns the content of a packaged file.
func packaged(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const (
	ruleFile = "/etc/udev/rules.d/61-mars.rules"
	byMars   = "/dev/disk/by-mars/hosta/r0"
)

// install installs the unmodified units of marsd, their generator and the udev rule.
func (n *Node) install() {
	n.t.Helper()
	n.Sh("mkdir -p /etc/default /etc/mars /etc/udev/rules.d /etc/systemd/system")
	n.Write("/lib/systemd/system-generators/mars", []byte(packaged(n.t, "packaging/generator/mars")), 0o755)
	n.Write("/etc/mars/marsd.conf", []byte(packaged(n.t, "packaging/marsd.conf")), 0o644)
	for _, unit := range []string{"marsd.service", "mars-shutdown.service", "mars-activate@.service"} {
		n.Write("/lib/systemd/system/"+unit, []byte(packaged(n.t, "packaging/systemd/"+unit)), 0o644)
	}
	options := "MARSD_OPTIONS=\"--block-device " + driver() + " --nbd-timeout " + nbdTimeout.String() + "\"\n"
	n.Write("/etc/default/marsd", []byte(options), 0o644)
	n.Write(ruleFile, []byte(packaged(n.t, "packaging/udev/61-mars.rules")), 0o644)
	n.Run("/bin/systemctl", "enable", "marsd.service", "remote-fs.target")
}

// TestInstalled: the packaged udev rule and unit, and the documented line for /etc/fstab, work with a real udevd and
// systemd.
func TestInstalled(t *testing.T) {
	testutil.Soak(t)
	n := NewNode(t, "hosta", dataSize, WithSystemd())
	n.Create("127.0.0.1")
	n.install()
	n.Sh("rm " + ruleFile)
	n.Systemd()
	if r := n.Try(stepLimit, "/bin/systemd-analyze", "verify", "--man=no", "marsd.service"); r.Code != 0 || r.Stdout+r.Stderr != "" {
		t.Errorf("systemd-analyze verify: exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	n.tryRule()
	n.trySnapshotRule()
	w := n.tryRestarts()
	n.shutdown(false)

	// The documented line for /etc/fstab mounts the file system as soon as marsd has created the device.
	line := regexp.MustCompile(`(?m)^/dev/mars/r0  /srv/r0 .*\n`).FindString(packaged(t, "docs/storage/DEVICES.md"))
	if line == "" {
		t.Fatal("no line for /etc/fstab")
	}
	n.install()
	n.Write("/etc/fstab", []byte(strings.Replace(line, "/srv/r0", "/mnt", 1)), 0o644)
	n.Systemd()
	w.Verify()

	// Without _netdev the mount is one of the local file systems after which systemd starts marsd, so at shutdown
	// systemd stops marsd first. Unwritten data must not be lost.
	n.Sh("umount /mnt; rm /etc/fstab; systemctl daemon-reload")
	n.Sh("/bin/mount " + device + " /mnt; echo late > /mnt/late")
	n.shutdown(true)
	n.StartMarsd()
	n.WaitDevice()
	n.CheckFS("ext4")
	n.Mount("ext4")
	if got := string(n.Read("/mnt/late")); got != "late\n" {
		t.Errorf("read %q", got)
	}
	n.Umount()
	n.NoKernelErrors()
}

// tryRule checks the names and permissions of the udev rule. r0 must be primary, and the rule not installed yet.
func (n *Node) tryRule() {
	n.t.Helper()
	n.Adm("create-resource", "r0", n.DiskPath("data"))
	n.WaitDevice()
	n.Run("/bin/udevadm", "settle")
	if n.Exists(byMars) {
		n.t.Errorf("%s is there without a rule", byMars)
	}
	n.Run("/bin/udevadm", "trigger", "--settle", "/sys/block/"+filepath.Base(n.DiskPath("data"))) // udevd skips locked disks; this one is only in use
	n.Adm("secondary", "r0")
	n.WaitNoDevice()

	rule := packaged(n.t, "packaging/udev/61-mars.rules")
	n.roleWithRule(rule, "660 root disk")
	n.judgeRule()
	n.Adm("secondary", "r0")
	n.WaitNoDevice()
	n.WaitFor(waitTimeout, byMars+" is gone", func() bool { return !n.Exists(byMars) })
	n.WaitFor(waitTimeout, "systemd has no device of r0", func() bool { return !n.unitActive("dev-mars-r0.device") })

	example := regexp.MustCompile(`(?m)^# (ENV\{MARS_DEVICE\}==)"\*/vm-\*"`)
	if !example.MatchString(rule) {
		n.t.Fatal("the rule has no example of permissions")
	}
	n.roleWithRule(example.ReplaceAllString(rule, `$1"*/r0"`), "660 root kvm")

	if n.limitedUblk() {
		return
	}
	// A partition: one entry of type 83 from sector 2048 on.
	n.Sh(`dd if=/dev/zero of=/tmp/mbr bs=512 count=1
printf '\0\0\0\0\203\0\0\0\0\010\0\0\0\020\0\0' | dd of=/tmp/mbr bs=1 seek=446 conv=notrunc
printf '\125\252' | dd of=/tmp/mbr bs=1 seek=510 conv=notrunc
dd if=/tmp/mbr of=` + device)
	n.WaitFor(waitTimeout, "the partition has a name", func() bool {
		return strings.HasSuffix(n.Try(stepLimit, "/bin/busybox", "readlink", "-f", byMars+"-part1").Stdout, "p1\n")
	})
	n.Sh("dd if=/dev/zero of=" + device + " bs=512 count=1")
	n.WaitFor(waitTimeout, "the partition is gone", func() bool { return !n.Exists(byMars + "-part1") })
}

func (n *Node) unitActive(unit string) bool {
	n.t.Helper()
	return n.Try(stepLimit, "/bin/systemctl", "is-active", unit).Code == 0
}

// roleWithRule makes the node primary under a rule. want is mode, owner and group of the device by the name of the rule.
func (n *Node) roleWithRule(rule, want string) {
	n.t.Helper()
	n.Write(ruleFile, []byte(rule), 0o644)
	n.Run("/bin/udevadm", "control", "--reload")
	n.Adm("primary", "r0")
	n.WaitFor(waitTimeout, byMars+" is there", func() bool { return n.Exists(byMars) })
	n.WaitFor(waitTimeout, "systemd knows "+device, func() bool { return n.unitActive("dev-mars-r0.device") })
	n.Run("/bin/udevadm", "settle")
	want += " " + n.Run("/bin/busybox", "stat", "-L", "-c", "%t:%T", device)
	if got := n.Run("/bin/busybox", "stat", "-L", "-c", "%a %U %G %t:%T", byMars); got != want {
		n.t.Errorf("%s is %q, want %q", byMars, got, want)
	}
}

// judgeRule checks the rule for errors: with `udevadm verify`, which exists since systemd 254, and with the messages of
// udev when it reads the rule.
func (n *Node) judgeRule() {
	n.t.Helper()
	if r := n.Try(stepLimit, "/bin/udevadm", "verify", ruleFile); r.Code != 0 && !strings.Contains(r.Stderr, "Unknown command") {
		n.t.Errorf("udevadm verify: exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	name := filepath.Base(strings.TrimSpace(n.Run("/bin/busybox", "readlink", device)))
	said := n.Try(stepLimit, "/bin/udevadm", "test", "--action=change", "/sys/block/"+name).Stderr
	if !strings.Contains(said, ruleFile) {
		n.t.Errorf("udevadm test does not read the rule:\n%s", said)
	}
	if bad := regexp.MustCompile(`(?i)`+ruleFile+`:\d+ .*(invalid|unknown|ignoring|failed).*`).FindAllString(said, -1); len(bad) > 0 {
		n.t.Errorf("udev does not like the rule: %q", bad)
	}
}

// appUnit is a program that uses /mnt and stops slowly.
const appUnit = `[Unit]
RequiresMountsFor=/mnt
[Service]
WorkingDirectory=/mnt
ExecStart=/bin/sleep infinity
ExecStop=/bin/sleep 5
`

// tryRestarts mounts a file system of r0 by hand. The mount must survive every way to replace marsd.
func (n *Node) tryRestarts() *Writer {
	n.t.Helper()
	n.Run("/bin/mkfs.ext4", "-q", "-F", device)
	n.Run("/bin/mount", "-o", "_netdev", device, "/mnt")
	n.Write("/etc/systemd/system/app.service", []byte(appUnit), 0o644)
	n.Run("/bin/systemctl", "start", "app")
	w := n.StartWriter()
	w.More(20)
	show := func(unit, property string) string {
		n.t.Helper()
		return strings.TrimSpace(n.Run("/bin/systemctl", "show", "--value", "-p", property, unit))
	}
	mounted := show("mnt.mount", "ActiveEnterTimestampMonotonic")
	for _, how := range [][]string{{"restart", "marsd"}, {"kill", "-s", "KILL", "marsd"}, {"reload", "marsd"}} {
		pid := show("marsd", "MainPID")
		n.Run(append([]string{"/bin/systemctl"}, how...)...)
		n.WaitFor(waitTimeout, "marsd runs again", func() bool {
			return show("marsd", "ActiveState") == "active" && (show("marsd", "MainPID") != pid) == (how[0] != "reload")
		})
		w.More(20)
		n.t.Logf("systemctl %s: longest stall of a write %.2f s", strings.Join(how, " "), w.Longest().Seconds())
	}
	if now := show("mnt.mount", "ActiveEnterTimestampMonotonic"); now != mounted || !n.unitActive("mnt.mount") {
		n.t.Errorf("/mnt was mounted at %s, now at %s", mounted, now)
	}
	n.NoKernelErrors()
	w.Stop()
	return w
}

// shutdown lets systemd stop all services and boots again. /mnt must be unmounted before marsd stops. byUnit says
// whether marsd.service has to do that.
func (n *Node) shutdown(byUnit bool) {
	n.t.Helper()
	if got := strings.Contains(n.systemctlEnd("poweroff"), "removed the mount /mnt"); got != byUnit {
		n.t.Errorf("marsd.service has unmounted /mnt itself: %v, want %v\n%s", got, byUnit, n.tail())
	}
	n.Boot()
}

// stuckShutdown matches the messages of systemd about a wrong order, and about a step that it has given up.
var stuckShutdown = regexp.MustCompile(`(?im)^.*(ordering cycle|timed out\. |timed out, issuing |still in use: ).*$`)

// systemctlEnd ends the machine by poweroff or reboot, and returns the console of this boot.
func (n *Node) systemctlEnd(verb string) string {
	n.t.Helper()
	begin := time.Now()
	n.endBy("/bin/systemctl", verb)
	n.t.Logf("%s of %s in %.1f s", verb, n.name, time.Since(begin).Seconds())
	said, err := os.ReadFile(n.console())
	if err != nil {
		n.t.Fatal(err)
	}
	if line := stuckShutdown.Find(said); line != nil {
		n.t.Errorf("%s of %s: %s\n%s", verb, n.name, line, n.tail())
	}
	return string(said)
}
