//go:build e2e

package services

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// systemctlStub replaces a running systemd. It records starts, stops and reloads, and leaves the files of units to the real program.
const systemctlStub = `#!/bin/sh
verb= units=
for arg; do case $arg in -*) ;; *.*) units="$units $arg" ;; *) verb=$arg ;; esac; done
case $verb in
daemon-reload) ;;
is-active) [ -e /run/active/${units# } ] ;;
start | stop | reload)
	for unit in $units; do
		echo $verb ${unit%.*} >>/run/calls
		case $verb in start) : >/run/active/$unit ;; stop) rm -f /run/active/$unit ;; esac
	done ;;
*) exec /usr/bin/systemctl --root=/ "$@" ;;
esac
`

// newScratchRoot returns a copy of this machine's root file system, with the packaged units in /srv/units. It has no /proc and no /sys,
// and programs that would change the kernel are stubs, so nothing in it affects this machine.
func newScratchRoot(t testing.TB) *cleanRoot {
	t.Helper()
	for _, program := range []string{"/usr/bin/dpkg", "/usr/bin/systemctl"} {
		if _, err := os.Stat(program); err != nil {
			testutil.Missing(t, program)
		}
	}
	layers := &cleanRoot{t, rig.WorkDir(t)}
	layers.mount("tmpfs", "/layers", "tmpfs", 0)
	path := func(name string) string { return filepath.Join(layers.dir, "layers", name) }
	rig.Tool(t, "mkdir", path("upper"), path("work"), path("root"))
	r := &cleanRoot{t, path("root")}
	if err := syscall.Mount("overlay", r.dir, "overlay", 0, "lowerdir=/,upperdir="+path("upper")+",workdir="+path("work")); err != nil {
		testutil.Skip(t, "needs an overlay file system: "+err.Error())
	}
	t.Cleanup(func() { syscall.Unmount(r.dir, syscall.MNT_DETACH) })
	for _, dir := range []string{"/dev", "/run", "/srv", "/usr/local/sbin", "/etc/systemd/system", "/etc/mars", "/var/lib/systemd", "/var/lib/dpkg"} {
		r.mount("tmpfs", dir, "tmpfs", 0)
	}
	r.write("/usr/local/sbin/systemctl", systemctlStub)
	for _, name := range []string{"modprobe", "udevadm", "systemd-tmpfiles"} {
		r.write("/usr/local/sbin/"+name, "#!/bin/sh\n")
	}
	r.write("/usr/local/sbin/sysctl", "#!/bin/sh\necho sysctl >>/run/calls\n")
	rig.Tool(t, "cp", "-r", "../../packaging/systemd", filepath.Join(r.dir, "srv/units"))
	rig.Tool(t, "cp", "-r", "../../packaging/scripts", "../../packaging/generator", filepath.Join(r.dir, "srv"))
	r.sh("", "mknod /dev/null c 1 3; mkdir /run/active; : >/run/calls; rm -f /usr/sbin/policy-rc.d /etc/default/marsd /etc/fstab")
	return r
}

// write creates an executable file.
func (r *cleanRoot) write(path, text string) {
	r.t.Helper()
	if err := os.WriteFile(filepath.Join(r.dir, path), []byte(text), 0o755); err != nil {
		r.t.Fatal(err)
	}
}

// packageSteps defines the steps of TestPackageScripts as shell functions. The rpm steps call the scripts as rpm does.
const packageSteps = `
build() { # VERSION
	dir=/srv/$1; mkdir -p $dir/DEBIAN $dir/usr/lib/systemd/system; cp /srv/units/* $dir/usr/lib/systemd/system
	printf 'Package: mars\nVersion: %s\nArchitecture: all\nMaintainer: test\nDescription: test\n' $1 >$dir/DEBIAN/control
	for script in preinstall:preinst postinstall:postinst preremove:prerm postremove:postrm; do cp /srv/scripts/${script%:*}.sh $dir/DEBIAN/${script#*:}; done
	if [ $1 = 0 ]; then # as release a87efb3 did
		rm $dir/DEBIAN/preinst
		printf '#!/bin/sh\nsystemctl enable marsd.service mars-cron.timer\n' >$dir/DEBIAN/postinst
		printf '#!/bin/sh\n[ $1 != remove ] || systemctl disable marsd.service mars-cron.timer\n' >$dir/DEBIAN/prerm
	fi
	dpkg-deb -Znone -b $dir /srv/$1.deb
}
deb() { build $1; dpkg -i /srv/$1.deb; }
rpm_install() { /srv/scripts/preinstall.sh $1; cp /srv/units/* /usr/lib/systemd/system; /srv/scripts/postinstall.sh $1; }
rpm_upgrade() { rpm_install 2; /srv/scripts/preremove.sh 1; /srv/scripts/postremove.sh 1; }
rpm_erase() { /srv/scripts/preremove.sh 0; /srv/scripts/postremove.sh 0; }
boot() { mkdir -p /run/systemd/system; }
forbid() { printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d; }
`

// TestPackageScripts: an installation enables and starts the units, also after a removal. The choices of the administrator stay: disabled,
// masked and stopped units, policy-rc.d, and the settings of the kernel.
func TestPackageScripts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const (
		both, timer = "marsd.service mars-cron.timer", "mars-cron.timer"
		start, stop = "start marsd start mars-cron", "stop mars-cron stop marsd"
	)
	for _, c := range []struct{ name, before, step, enabled, calls string }{
		{"installation", "boot", "deb 1", both, start},
		{"image", "", "deb 1", both, ""},
		{"image without systemctl", "rm /usr/bin/systemctl /usr/local/sbin/systemctl", "deb 1", both, ""},
		{"masked", "boot; systemctl mask marsd.service", "deb 1", timer, "start mars-cron"},
		{"policy forbids the start", "boot; forbid", "deb 1", both, ""},
		{"policy forbids reload and stop", "boot; deb 1; forbid", "deb 2; dpkg -r mars", both, ""},
		{"upgrade", "boot; deb 1", "deb 2", both, "reload marsd"},
		{"upgrade of a stopped unit", "boot; deb 1; systemctl stop marsd.service", "deb 2", both, ""},
		{"upgrade of a disabled unit", "boot; deb 1; systemctl disable marsd.service", "deb 2", timer, "reload marsd"},
		{"failed upgrade", "boot; deb 1; systemctl disable marsd.service; systemctl stop marsd.service", "/srv/scripts/postinstall.sh abort-upgrade", timer, ""},
		{"reinstallation", "boot; deb 1", "dpkg -r mars; deb 1", both, stop + " " + start},
		{"reinstallation of a disabled unit", "boot; deb 1; systemctl disable marsd.service; dpkg -r mars", "deb 1", timer, "start mars-cron"},
		{"purge", "boot; deb 1", "dpkg -P mars", "", stop},
		{"installation after a purge", "boot; deb 1; systemctl disable marsd.service; dpkg -P mars", "deb 1", both, start},
		{"upgrade of an old release", "boot; deb 0; systemctl disable marsd.service", "deb 1", timer, ""},
		{"disabled in an old release", "boot; deb 0; systemctl disable marsd.service; deb 1; dpkg -r mars", "deb 1", timer, "start mars-cron"},
		{"installation after an old release", "boot; deb 0; dpkg -r mars", "deb 1", both, start},
		{"rpm installation", "boot", "rpm_install 1", both, start},
		{"rpm image", "", "rpm_install 1", both, ""},
		{"rpm masked", "boot; systemctl mask marsd.service", "rpm_install 1", timer, "start mars-cron"},
		{"rpm upgrade of a disabled unit", "boot; rpm_install 1; systemctl disable marsd.service", "rpm_upgrade", timer, "reload marsd"},
		{"rpm removal", "boot; rpm_install 1", "rpm_erase", "", stop},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newScratchRoot(t)
			log := r.sh("", packageSteps+c.before+"\n: >/run/calls\n"+c.step)
			got := r.sh("", `echo $(find /etc/systemd/system -path '*.wants/*' | sort | sed 's|.*/||'); echo $(cat /run/calls)`)
			if want := c.enabled + "\n" + c.calls + "\n"; got != want {
				t.Errorf("enabled units and calls are %q, want %q\n%s", got, want, log)
			}
		})
	}
}

// TestGenerator: marsd waits for the file system of its root. It starts before network file systems, unless it needs one of them.
func TestGenerator(t *testing.T) {
	t.Parallel()
	r := newScratchRoot(t)
	r.sh("", "cp /srv/units/* /usr/lib/systemd/system; mkdir /etc/systemd/system/marsd.service.d")
	const srv = "/dev/sdb /srv xfs _netdev 0 0\n"
	for i, c := range []struct {
		name, fstab, conf, defaults string
		remote                      bool
		root                        string
		poolMount, activates        string
		dropIn                      string // of the administrator
		ownOrder                    bool   // marsd must not precede remote-fs.target
	}{
		{name: "no files"},
		{name: "local", fstab: "/dev/sdb /mars ext4 defaults 0 2\nserver:/ /mars2 nfs rw\nserver:/ /mars/x nfs rw\n", conf: string(rig.ReadFile(t, "../../packaging/marsd.conf"))},
		{name: "_netdev", fstab: "/dev/sdb /mars ext4 noatime,_netdev 0 2\n", remote: true},
		{name: "slash", fstab: "server:/ /mars/ nfs4 rw 0 0\n", remote: true},
		{name: "no newline", fstab: "/dev/sdb\t/mars\text4\t_netdev", remote: true},
		{name: "FUSE", fstab: "server:/v /mars fuse.glusterfs defaults\n", remote: true},
		{name: "target", fstab: "server:/ /archive nfs rw,x-systemd.before=marsd.service\n", remote: true},
		{name: "local target", fstab: srv + "/dev/sdc /archive xfs x-systemd.before=marsd.service\n/dev/sdd none swap x-systemd.before=marsd.service\n"},
		{name: "image", fstab: srv + "/srv/pool/mars-root.img /mars ext4 loop,nofail 0 0\n", remote: true},
		{name: "local image", fstab: srv + "/pool/mars-root.img /mars ext4 loop,nofail 0 0\n"},
		{name: "two sources", fstab: srv + `/srv/a /my\040pool none bind` + "\n" + `/my\040pool/img /mars ext4 loop`, remote: true},
		{name: "bound to itself", fstab: "/mars /mars none bind\n"},
		{name: "pool", fstab: srv, conf: "pools = a dir=/pool site=x, b dir=/srv/pool", remote: true, poolMount: "srv.mount"},
		{name: "logical volume", fstab: "/dev/my-vg/mars /mars ext4 nofail 0 2\n", activates: `mars-activate@my\x2dvg.service`},
		{name: "other mapping", fstab: "/dev/mapper/mars /mars ext4 nofail 0 2\n"},
		{name: "own order", fstab: "server:/ /mars nfs rw\n", dropIn: "[Unit]\nAfter=autofs.service\n", remote: true, ownOrder: true},
		{name: "own limit", fstab: "server:/ /mars nfs rw\n", dropIn: "[Service]\nTimeoutStopSec=60\n", remote: true},
		{name: "share of a guest", fstab: "guest:/ /mars nfs nofail,x-systemd.after=libvirtd.service\n", remote: true, ownOrder: true},
		{name: "pool on a device", fstab: "/dev/mars/r0 /srv xfs _netdev\n", conf: "pools = a dir=/srv/pool\n"},
		{name: "comment", fstab: "#/dev/sdb /mars ext4 _netdev 0 2\n  # /mars nfs rw\n"},
		{name: "remote root file system", fstab: "server:/ / nfs rw\n"},
		{name: "other root", fstab: srv, conf: "root = /srv/mars/ # here\n", remote: true, root: "/srv/mars"},
		{name: "other local root", fstab: srv, conf: "\ufeffRoot: /data\r\n;root = /srv\r\n", root: "/data"},
		{name: "blank", fstab: `server:/ /my\040logs cifs rw` + "\n", conf: `root = "/my logs"`, remote: true, root: "/my logs"},
		{name: "environment", fstab: srv, defaults: "MARS_ROOT=/srv/logs-n\n", remote: true, root: "/srv/logs-n"},
		{name: "file wins", fstab: srv, conf: "root=/data\n", defaults: "MARS_ROOT='/srv'\n", root: "/data"},
		{name: "flag wins", fstab: srv, conf: "root=/data\n", defaults: `MARSD_OPTIONS="--node a --root /srv/m"`, remote: true, root: "/srv/m"},
	} {
		files := map[string]string{
			"/etc/fstab": c.fstab, "/etc/mars/marsd.conf": c.conf, "/etc/default/marsd": c.defaults,
			"/etc/systemd/system/marsd.service.d/own.conf": c.dropIn,
		}
		for path, text := range files {
			os.Remove(filepath.Join(r.dir, path))
			if text != "" {
				r.write(path, text)
			}
		}
		out := fmt.Sprint("/run/generated", i)
		if said := r.sh("", "mkdir "+out+"; /srv/generator/mars "+out); said != "" {
			t.Errorf("%s: the generator prints %q", c.name, said)
		}
		unit, _ := os.ReadFile(filepath.Join(r.dir, out, "marsd.service"))
		if remote := strings.Contains(string(unit), "ExecStart=") && !strings.Contains(string(unit), "remote-fs-pre"); remote != c.remote {
			t.Errorf("%s: a unit without remote-fs-pre.target: %v, want %v", c.name, remote, c.remote)
		}
		beforeGuests := strings.Contains(string(unit), "\nBefore=remote-fs.target\n")
		if beforeGuests != (c.remote && !c.ownOrder) {
			t.Errorf("%s: the unit precedes remote-fs.target: %v", c.name, beforeGuests)
		}
		_, pools, _ := strings.Cut(string(unit), "[Unit]\nAfter=")
		if got := strings.TrimSpace(pools); got != c.poolMount {
			t.Errorf("%s: marsd starts after %q, want %q", c.name, got, c.poolMount)
		}
		if got := strings.TrimSpace(r.sh("", "ls "+out+"/marsd.service.wants 2>/dev/null || true")); got != c.activates {
			t.Errorf("%s: marsd wants %q, want %q", c.name, got, c.activates)
		}
		want := ""
		if c.root != "" {
			want = fmt.Sprintf("[Unit]\nRequiresMountsFor=%q\n", c.root)
		}
		if got, _ := os.ReadFile(filepath.Join(r.dir, out, "marsd.service.d/root.conf")); string(got) != want {
			t.Errorf("%s: the drop-in is %q, want %q", c.name, got, want)
		}
	}
}
