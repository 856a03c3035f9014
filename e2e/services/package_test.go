//go:build e2e

package services

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// cleanRoot is a minimal Debian in a directory, in which commands run.
type cleanRoot struct {
	t   testing.TB
	dir string
}

// newCleanRoot installs a minimal Debian with additional packages. It skips the test if packages cannot be fetched.
func newCleanRoot(t testing.TB, include ...string) *cleanRoot {
	t.Helper()
	release, err := exec.Command("sh", "-c", ". /etc/os-release && echo $VERSION_CODENAME").Output()
	if err != nil {
		testutil.Skip(t, "no Debian: "+err.Error())
	}
	sources, _ := filepath.Glob("/etc/apt/sources.list.d/debian.sources")
	r := &cleanRoot{t, filepath.Join(rig.WorkDir(t), "root")}
	args := []string{"--quiet", "--variant=essential"}
	for _, name := range include {
		args = append(args, "--include="+name)
	}
	args = append(append(args, strings.TrimSpace(string(release)), r.dir), sources...)
	if out, err := exec.Command("mmdebstrap", args...).CombinedOutput(); err != nil {
		testutil.Skip(t, fmt.Sprintf("mmdebstrap: %v: %s", err, out))
	}
	r.mount("proc", "/proc", "proc", 0)
	r.mount("tmpfs", "/mars", "tmpfs", 0)
	r.mount("tmpfs", "/srv", "tmpfs", 0)
	r.bind("/dev", "/dev")
	return r
}

// bind mounts a directory of this machine.
func (r *cleanRoot) bind(from, dir string) { r.mount(from, dir, "", syscall.MS_BIND) }

func (r *cleanRoot) mount(source, dir, kind string, flags uintptr) {
	r.t.Helper()
	dir = filepath.Join(r.dir, dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		r.t.Fatal(err)
	}
	if err := syscall.Mount(source, dir, kind, flags, ""); err != nil {
		testutil.Skip(r.t, "mount in a clean root: "+err.Error())
	}
	r.t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
}

func (r *cleanRoot) command(env, line string) *exec.Cmd {
	cmd := exec.Command("chroot", r.dir, "/bin/sh", "-ec", line)
	cmd.Env = append(strings.Fields(env), "PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive")
	return cmd
}

// sh runs a shell command, which must succeed, and returns its output.
func (r *cleanRoot) sh(env, line string) string {
	r.t.Helper()
	out, err := r.command(env, line).CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v: %s", line, err, out)
	}
	return string(out)
}

// daemon starts a program that is stopped at the end of the test.
func (r *cleanRoot) daemon(env, line string) {
	r.t.Helper()
	cmd := r.command(env, "exec "+line)
	log := &testutil.Log{}
	cmd.Stdout, cmd.Stderr = log, log
	if err := realnode.Spawn(cmd); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil || r.t.Failed() {
			r.t.Logf("%s: %v\n%s", line, err, log)
		}
	})
}

// buildPackages builds packages for this machine from a clone of the repository, as a packager would.
func buildPackages(t testing.TB, version string, formats ...string) []string {
	t.Helper()
	return buildPackagesWith(t, nil, version, formats...)
}

// buildPackagesWith is buildPackages with further variables for make.
func buildPackagesWith(t testing.TB, variables []string, version string, formats ...string) []string {
	t.Helper()
	dir := filepath.Join(rig.WorkDir(t), "source")
	arch, err := exec.Command("dpkg", "--print-architecture").Output()
	if err != nil {
		testutil.Skip(t, "no Debian: "+err.Error())
	}
	for _, cmd := range []*exec.Cmd{
		exec.Command("git", "clone", "--quiet", "../..", dir),
		exec.Command("make", append(variables, "-C", dir, "packages", "FORMATS="+strings.Join(formats, " "), "ARCHES="+strings.TrimSpace(string(arch)), "VERSION="+version)...),
	} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", cmd, err, out)
		}
	}
	list, err := filepath.Glob(filepath.Join(dir, "dist/*mars*"))
	if err != nil || len(list) != len(formats) {
		t.Fatalf("make packages has built %v (%v), want one package for each format", list, err)
	}
	return list
}

// TestPackagesAreReproducible: two builds in different directories produce identical packages.
func TestPackagesAreReproducible(t *testing.T) {
	testutil.Soak(t)
	t.Parallel()
	first, second := buildPackages(t, "1.0", "deb", "rpm"), buildPackages(t, "1.0", "deb", "rpm")
	for i := range first {
		a, err := os.ReadFile(first[i])
		b, err2 := os.ReadFile(second[i])
		if err != nil || err2 != nil || filepath.Base(first[i]) != filepath.Base(second[i]) || !bytes.Equal(a, b) {
			t.Errorf("two builds of the same version differ: %s and %s (%v, %v)", first[i], second[i], err, err2)
		}
	}
}

// TestPackage: on a fresh Debian the packages install a working cluster of two nodes. An upgrade keeps the
// administrator's settings, and a purge keeps the data.
func TestPackage(t *testing.T) {
	testutil.Soak(t)
	t.Parallel()
	for _, kind := range []struct{ format, tools, install, purge string }{
		{"deb", "", "dpkg -i", "dpkg --purge mars"},
		{"rpm", "rpm", "rpm --force-debian --nodeps -U", "rpm --force-debian --nodeps -e mars"}, // rpm does not know the packages of Debian
	} {
		t.Run(kind.format, func(t *testing.T) {
			t.Parallel()
			r := newCleanRoot(t, strings.Fields(kind.tools)...)
			for _, version := range []string{"1.0", "1.1"} {
				if err := exec.Command("cp", buildPackages(t, version, kind.format)[0], filepath.Join(r.dir, "srv", version+"."+kind.format)).Run(); err != nil {
					t.Fatal(err)
				}
			}
			r.sh("", kind.install+" /srv/1.0."+kind.format)
			if out := r.sh("", "marsd --version; marsadm version"); strings.Count(out, "1.0") != 2 {
				t.Errorf("marsd and marsadm must have version 1.0: %s", out)
			}
			if kind.format == "deb" { // this root has no systemctl, which rpm needs to enable units
				r.sh("", "cd /etc/systemd/system; test -e multi-user.target.wants/marsd.service; test -e timers.target.wants/mars-cron.timer")
			}
			r.sh("", "! ls /usr/lib/sysctl.d/*mars*")
			c := r.cluster()
			r.sh("", kind.install+" /srv/1.1."+kind.format)
			if out := r.sh("", "marsd --version; grep ^bind /etc/mars/marsd.conf"); !strings.Contains(out, "1.1") || !strings.Contains(out, c.addr) {
				t.Errorf("after the upgrade, want version 1.1 and the address %s in marsd.conf: %s", c.addr, out)
			}
			if out := r.sh(c.node, "marsd reload --config /etc/mars/marsd.conf; marsadm version"); !strings.Contains(out, "current settings") {
				t.Errorf("reload after the upgrade: %s", out)
			}
			c.equal()
			if out := r.sh("", kind.purge+"; ls /usr/sbin /etc/mars /mars"); strings.Contains(out, "marsd\n") || !strings.Contains(out, "secret") || !strings.Contains(out, "resource-r0") {
				t.Errorf("after a purge, want no marsd, but the secret and the resource: %s", out)
			}
		})
	}
}

// TestMakeInstall: `make install` in a clone of the repository installs a working cluster, too.
func TestMakeInstall(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	r := newCleanRoot(t, "git", "make")
	env := []string{"HOME=/root", "GOFLAGS=-buildvcs=false", "GOPROXY=off"}
	for name, dir := range map[string]string{"GOROOT": "/srv/go", "GOMODCACHE": "/srv/modules", "GOCACHE": "/srv/cache"} {
		from, err := exec.Command("go", "env", name).Output()
		if err != nil {
			t.Fatal(err)
		}
		r.bind(strings.TrimSpace(string(from)), dir)
		env = append(env, name+"="+dir)
	}
	rig.Tool(t, "git", "clone", "--quiet", "--bare", "../..", filepath.Join(r.dir, "srv/mars.git"))
	r.sh(strings.Join(env, " "), "cd /srv; git clone --quiet mars.git; make -C mars install GO=/srv/go/bin/go")
	for _, line := range []string{"marsadm --help", "test -s /usr/local/share/man/man8/marsadm.8", "test -x /usr/lib/ocf/resource.d/mars/device",
		"grep -q ExecStart=/usr/local/sbin/marsd /usr/local/lib/systemd/system/marsd.service"} {
		r.sh("", line)
	}
	r.cluster().equal()
}

// installedCluster is a cluster of two nodes in a clean root. It uses the installed programs.
type installedCluster struct {
	r          *cleanRoot
	node, addr string // environment and address of the first node
	pattern    []byte
}

// cluster creates a cluster, writes on the first node, hands over and writes on the second one.
func (r *cleanRoot) cluster() *installedCluster {
	r.t.Helper()
	addrs := rig.LoopbackAddrs(r.t, 2)
	c := &installedCluster{r, "MARS_NODE=hosta", addrs[0], []byte(strings.Repeat("mars", 1024))}
	b := "MARS_NODE=hostb MARS_ROOT=/srv/b"
	r.sh("", "sed -i 's/^#bind = .*/bind = "+addrs[0]+"/; s/^#kernel-nbd = .*/kernel-nbd = off/' /etc/mars/marsd.conf; mkdir /srv/b /srv/run-b; truncate -s 8M /srv/disk-a /srv/disk-b")
	r.sh(c.node, "marsadm create-cluster --ip="+addrs[0])
	r.daemon(c.node, "marsd --config /etc/mars/marsd.conf")
	r.sh(c.node, "marsadm create-resource r0 /srv/disk-a; marsadm wait-resource r0 is-device")
	c.write("run/mars/r0.sock", 0)
	r.daemon(b, "marsd --bind "+addrs[1]+" --nbd-dir /srv/run-b --kernel-nbd off")
	r.sh(b, "marsadm join-cluster hosta "+addrs[0]+" --ip="+addrs[1]+"; marsadm join-resource r0 /srv/disk-b; marsadm wait-resource r0 is-consistent; marsadm primary r0")
	c.write("srv/run-b/r0.sock", int64(len(c.pattern)))
	r.sh(b, "marsadm secondary r0; marsadm wait-resource r0 is-device-off")
	return c
}

func (c *installedCluster) write(socket string, at int64) {
	t := c.r.t
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	o := nbdclient.Options{Network: "unix", Address: filepath.Join(c.r.dir, socket), Export: "r0"}
	conn, err := nbdclient.Dial(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.Write(ctx, c.pattern, at); err != nil {
		t.Fatal(err)
	}
}

// equal waits until both disks have both writes.
func (c *installedCluster) equal() {
	c.r.t.Helper()
	disk := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(c.r.dir, "srv", name))
		if err != nil {
			c.r.t.Fatal(err)
		}
		return data
	}
	testutil.WaitFor(c.r.t, time.Minute, "both disks have both writes", func() bool {
		return bytes.Equal(disk("disk-a"), disk("disk-b")) && bytes.HasPrefix(disk("disk-a"), append(c.pattern, c.pattern...))
	})
}

// TestUmountDevices: at shutdown the unit also unmounts file systems on partitions of a device.
func TestUmountDevices(t *testing.T) {
	rig.NeedBlockLayer(t)
	testutil.Program(t, "sfdisk")
	t.Parallel()
	dir := rig.WorkDir(t)
	disk, links, point := filepath.Join(dir, "disk"), filepath.Join(dir, "mars"), filepath.Join(dir, "point")
	for _, d := range []string{links, point} {
		if err := os.Mkdir(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	rig.Tool(t, "truncate", "-s", "32M", disk)
	table := exec.Command("sfdisk", "-q", disk)
	table.Stdin = strings.NewReader("start=2048, type=83\n")
	if out, err := table.CombinedOutput(); err != nil {
		t.Fatalf("sfdisk: %v: %s", err, out)
	}
	loop := strings.TrimSpace(rig.Tool(t, "losetup", "--show", "-P", "-f", disk))
	t.Cleanup(func() { rig.Tool(t, "losetup", "-d", loop) })
	volume := loop + "p1"
	if number, err := os.ReadFile("/sys/class/block/" + filepath.Base(volume) + "/dev"); err != nil {
		volume = loop // this kernel does not read partition tables
	} else if _, err := os.Stat(volume); err != nil { // no devtmpfs creates the device node
		major, minor, _ := strings.Cut(strings.TrimSpace(string(number)), ":")
		rig.Tool(t, "mknod", volume, "b", major, minor)
		t.Cleanup(func() { os.Remove(volume) })
	}
	rig.Tool(t, "mke2fs", "-q", "-F", volume)
	t.Cleanup(func() { syscall.Unmount(point, syscall.MNT_DETACH) })
	if err := os.Symlink(loop, filepath.Join(links, "r0")); err != nil {
		t.Fatal(err)
	}
	rig.Tool(t, "mount", volume, point)
	// With the default name, it would also release the devices of a real node on this machine.
	rig.Tool(t, filepath.Join(rig.Bin, "marsd"), "release-devices", "--node=test-umount", "--dev-dir="+links)
	if mounts, err := os.ReadFile("/proc/mounts"); err != nil || strings.Contains(string(mounts), point) {
		t.Fatalf("the file system on a partition is still mounted (%v)", err)
	}
}
