//go:build e2e

package vmtest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// kernels are meta packages; the first one that apt knows is used.
func kernels() []string {
	if name := os.Getenv("VMTEST_KERNEL"); name != "" && ownKernel() == "" {
		return []string{name}
	}
	return []string{"linux-image-6.12-cloud-amd64", "linux-image-cloud-amd64"}
}

// ownKernel returns the directory with the unpacked packages of a kernel that apt does not offer; "" if there is none.
func ownKernel() string {
	if dir := os.Getenv("VMTEST_KERNEL"); filepath.IsAbs(dir) {
		return dir
	}
	return ""
}

// kernelMemory returns the MiB that a newer kernel needs in addition, for itself and its larger modules.
func kernelMemory() int {
	if ownKernel() != "" {
		return 160
	}
	return 0
}

// packages are what the lab takes programs from, with everything that they depend on.
var packages = []string{"qemu-system-x86", "busybox-static", "bash", "drbd-utils", "fio", "e2fsprogs", "xfsprogs", "iproute2", "dmsetup", "systemd", "udev", "mount",
	"corosync", "pacemaker", "pacemaker-cli-utils", "nbdkit", "nbd-client", "sqlite3"}

const (
	fetchLimit = 15 * time.Minute
	helloLimit = 5 * time.Minute
)

// lab is what machines are made of. It is in the cache directory, but for initrd.
type lab struct {
	dir    string // unpacked packages and the image, complete
	kernel string
	base   string // initramfs without this project's programs
	initrd string // with them
}

func (l *lab) root() string { return filepath.Join(l.dir, "root") }

// mode tells whether VMTEST asks for something.
func mode(what string) bool { return slices.Contains(strings.Split(os.Getenv("VMTEST"), ","), what) }

// short returns many in the tier soak, and few otherwise.
func short(few, many int) int { return testutil.ByTier(few, few, many) }

// tmp holds what belongs to this run of the tests.
var tmp string

func TestMain(m *testing.M) {
	var err error
	if tmp, err = os.MkdirTemp("", "marsvm"); err != nil { // paths of sockets must be short
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if err := os.RemoveAll(tmp); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = max(code, 1)
	}
	os.Exit(code)
}

var theLab struct {
	once sync.Once
	lab  *lab
	err  error
}

// needLab is the lab, or the end of the test: skipped if no machine can be booted here.
func needLab(t testing.TB) *lab {
	t.Helper()
	testutil.Long(t)
	theLab.once.Do(func() {
		begin := time.Now()
		theLab.lab, theLab.err = prepare()
		if theLab.err == nil {
			theLab.err = hello(t, theLab.lab)
		}
		t.Logf("lab: ready or not after %.1f s", time.Since(begin).Seconds())
	})
	if theLab.err != nil {
		if mode("require") || errors.Is(theLab.err, errBuild) {
			t.Fatalf("no virtual machine: %v", theLab.err)
		}
		skip(t, "no virtual machine: "+theLab.err.Error())
	}
	return theLab.lab
}

var skip = testutil.Skip

// prepare makes the lab, or finds it in the cache. Only errors of the machine that this runs on make it fail: programs
// of this project that cannot be built end the test.
func prepare() (*lab, error) {
	cache := os.Getenv("VMTEST_LAB")
	if cache == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return nil, err
		}
		cache = filepath.Join(user, "mars-vmtest")
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(filepath.Join(cache, "lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), fetchLimit)
	defer cancel()
	a := &apt{ctx: ctx, cache: cache}
	list, err := a.needed()
	if err != nil {
		return nil, err
	}
	// The image depends on the packages and on how it is made.
	sum := sha256.Sum256([]byte(fmt.Sprint(imageVersion, list, programs, modules)))
	l := &lab{dir: filepath.Join(cache, fmt.Sprintf("%x", sum[:6]))}
	l.kernel, l.base = filepath.Join(l.dir, "vmlinuz"), filepath.Join(l.dir, "base.img")
	if _, err := os.Stat(l.base); err != nil {
		if err := a.unpack(list, l.root()); err != nil {
			return nil, err
		}
		if err := l.makeImage(l.root()); err != nil {
			return nil, err
		}
	}
	if dir := ownKernel(); dir != "" {
		l.kernel, l.base = filepath.Join(tmp, "vmlinuz"), filepath.Join(tmp, "base.img")
		if err := l.makeImage(dir); err != nil {
			return nil, err
		}
	}
	l.initrd = filepath.Join(tmp, "initrd")
	return l, l.addOwn()
}

// apt fetches packages without installing them.
type apt struct {
	ctx   context.Context
	cache string
	lists []string // options for package lists of our own
}

func (a *apt) run(dir, program string, args ...string) (string, error) {
	opts := []string{"-qq", "-o", "APT::Sandbox::User=root", "-o", "Dir::Cache=" + filepath.Join(a.cache, "apt")}
	return command(a.ctx, dir, program, slices.Concat(opts, a.lists, args)...)
}

func command(ctx context.Context, dir, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s %.60q: %w: %.300s", program, args, err, errs.String())
	}
	return string(out), nil
}

// needed are the names and versions of the packages that the host lacks, and of the kernel.
func (a *apt) needed() ([]string, error) {
	if err := os.MkdirAll(filepath.Join(a.cache, "apt", "archives", "partial"), 0o755); err != nil {
		return nil, err
	}
	kernel := a.findKernel()
	if kernel == "" { // no package lists on this machine
		lists := filepath.Join(a.cache, "lists")
		if err := os.MkdirAll(filepath.Join(lists, "partial"), 0o755); err != nil {
			return nil, err
		}
		a.lists = []string{"-o", "Dir::State::Lists=" + lists}
		if kernel = a.findKernel(); kernel == "" {
			if _, err := a.run("", "apt-get", "update"); err != nil {
				return nil, err
			}
			if kernel = a.findKernel(); kernel == "" {
				return nil, fmt.Errorf("apt knows none of the kernels %q", kernels())
			}
		}
	}
	out, err := a.run("", "apt-get", slices.Concat([]string{"-s", "--no-install-recommends", "install"}, packages)...)
	if err != nil {
		return nil, err
	}
	list := []string{kernel}
	for line := range strings.Lines(out) { // Inst NAME (VERSION ...
		if f := strings.Fields(line); len(f) > 2 && f[0] == "Inst" {
			version := f[2]
			if strings.HasPrefix(version, "[") && len(f) > 3 { // the version that is installed
				version = f[3]
			}
			list = append(list, f[1]+"="+strings.Trim(version, "("))
		}
	}
	return list, nil
}

// findKernel is the package of the kernel itself.
func (a *apt) findKernel() string {
	for _, meta := range kernels() {
		out, err := a.run("", "apt-cache", "depends", meta)
		if err != nil {
			continue
		}
		for f := range strings.FieldsSeq(out) {
			if strings.HasPrefix(f, "linux-image-") && f != meta {
				return f
			}
		}
	}
	return ""
}

// unpack fetches the packages and unpacks them below root.
func (a *apt) unpack(list []string, root string) error {
	debs := filepath.Join(a.cache, "debs")
	if err := errors.Join(os.RemoveAll(debs), os.RemoveAll(root), os.MkdirAll(debs, 0o755), os.MkdirAll(root, 0o755)); err != nil {
		return err
	}
	defer os.RemoveAll(debs)
	if _, err := a.run(debs, "apt-get", append([]string{"download"}, list...)...); err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(debs, "*.deb"))
	if err != nil || len(files) < len(list) {
		return fmt.Errorf("%d of %d packages were fetched", len(files), len(list))
	}
	for _, f := range files {
		if _, err := command(a.ctx, "", "dpkg-deb", "-x", f, root); err != nil {
			return err
		}
	}
	return nil
}
