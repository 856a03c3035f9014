package control

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/device"
	"mars/device/kernel"
	"mars/internal/format/conf"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// Defaults of the global options.
const (
	defaultRoot   = "/mars"
	DefaultSecret = "/etc/mars/secret"
)

// Env is the environment of a session. In the zero value it is that of this process and machine; tests and the demo
// replace parts of it.
type Env struct {
	Getenv   func(string) string
	Hostname func() (string, error)
	Now      func() time.Time
	FS       vfs.FS
	// Settings is the file with the settings of marsd, unless MARS_CONFIG names one.
	Settings string
	// IsMountPoint reports whether path is the root of a mounted filesystem.
	IsMountPoint func(path string) (bool, error)
	// WorksInMount reports whether the working directory of this process keeps the mount at a path busy.
	WorksInMount func(point string) bool
	// Addresses lists the addresses of this machine, best first.
	Addresses func() ([]string, error)
	// Lookup resolves a host name.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Dial connects to a socket of marsd on this machine.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// DiskSize opens a backing disk, exclusively if exclusive is set, returns its size and closes it.
	DiskSize func(path string, exclusive bool) (int64, error)
	// BlockSize returns the logical block size of a backing disk, in bytes.
	BlockSize func(path string) (int64, error)
	// DiskEmpty reports whether a backing disk has zeros at its beginning and at samples of the rest.
	DiskEmpty func(path string) (bool, error)
	// diskPresent reports whether a path is a usable backing disk.
	DiskPresent func(path string) bool
	Mounts      func() []status.Mount
	Resolve     func(path string) string
	// Daemon returns the facts about marsd of this machine. If it is nil, they come from the lock file.
	Daemon func() *status.Daemon
	// SyncAll flushes all filesystems. It is called after detach.
	SyncAll func()
	// Poll is the pause between two reads of the tree while waiting.
	Poll time.Duration
	// Clock measures time-outs.
	Clock func() time.Time
	// BlockGrace is added to the time-out of a command for calls that block without checking the clock.
	BlockGrace time.Duration
}

// WithDefaults fills the zero fields of e with the functions of this machine.
func (e Env) WithDefaults() Env {
	real := Env{
		Getenv: getenv, Hostname: os.Hostname, Now: time.Now, Clock: time.Now, BlockGrace: time.Second, Poll: 20 * time.Millisecond,
		FS: vfs.OS, IsMountPoint: isMountPoint, Mounts: mountsOf, Resolve: ResolveDisk, SyncAll: unix.Sync,
		Addresses: interfaceAddresses, Lookup: net.DefaultResolver.LookupHost, Dial: new(net.Dialer).DialContext,
		DiskSize: DiskSize, BlockSize: kernel.DiskBlockSize, DiskPresent: diskPresent, WorksInMount: worksInMount,
	}
	real.DiskEmpty = func(path string) (bool, error) { return diskEmpty(cmp.Or(e.FS, vfs.OS), path) }
	if e.Getenv == nil { // else the caller describes another machine
		real.Settings = conf.DefaultFile
	}
	if e.DiskSize != nil { // there are no real disks
		real.BlockSize = func(string) (int64, error) { return symlinktree.DefaultBlockSize, nil }
	}
	return e.or(real)
}

// or returns e with the values of other in the fields that are zero. cmp.Or cannot do that for functions.
func (e Env) or(other Env) Env {
	own := reflect.ValueOf(&e).Elem()
	for i := range own.NumField() {
		if field := own.Field(i); field.IsZero() {
			field.Set(reflect.ValueOf(other).Field(i))
		}
	}
	return e
}

// isMountPoint reports whether a filesystem is mounted at path: it is on another device than its parent, is its own
// parent, or (bind mounts of the same device) is in the mount table.
func isMountPoint(path string) (bool, error) {
	var here, parent unix.Stat_t
	if err := unix.Stat(path, &here); err != nil {
		return false, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	if err := unix.Stat(filepath.Join(path, ".."), &parent); err != nil {
		return false, &fs.PathError{Op: "stat", Path: path + "/..", Err: err}
	}
	if here.Dev != parent.Dev || here.Ino == parent.Ino {
		return true, nil
	}
	for _, m := range mountsOf() {
		if m.Point == filepath.Clean(path) {
			return true, nil
		}
	}
	return false, nil
}

// worksInMount also compares the devices, because a later mount can hide the working directory.
func worksInMount(point string) bool {
	dir, err := unix.Getwd()
	if err != nil || !conf.IsWithin(dir, point) {
		return false
	}
	var here, mount unix.Stat_t
	if unix.Stat(".", &here) != nil || unix.Stat(point, &mount) != nil {
		return false
	}
	mounted, _ := isMountPoint(point)
	return mounted && here.Dev == mount.Dev
}

func interfaceAddresses() ([]string, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	var v4, v6 []string
	for _, a := range addrs {
		n, ok := a.(*net.IPNet)
		if !ok || n.IP.IsLoopback() || n.IP.IsLinkLocalUnicast() {
			continue
		}
		if n.IP.To4() != nil {
			v4 = append(v4, n.IP.String())
		} else {
			v6 = append(v6, n.IP.String())
		}
	}
	return append(v4, v6...), nil
}

// DiskSize opens a disk by the rules of marsd. Without exclusive it also returns the size of a disk that is in use.
func DiskSize(path string, exclusive bool) (int64, error) {
	d, err := device.OpenDisk(vfs.OS, path)
	if err == nil {
		size := d.Size()
		if err := d.Close(); err != nil || !exclusive {
			return size, err
		}
		if err := vfs.CheckImageUnused(path); err != nil { // marsd allows readers, but this disk is about to be overwritten
			return 0, fmt.Errorf("%w: %w", device.ErrInUse, err)
		}
		return size, nil
	}
	if exclusive {
		return 0, err
	}
	f, ferr := vfs.OS.OpenFile(path, os.O_RDONLY, 0)
	if ferr != nil {
		return 0, err
	}
	defer f.Close()
	return f.Size()
}

// diskEmpty reads the first MiB, where file systems, partition tables and volume managers have their labels, and
// samples of the rest.
func diskEmpty(fsys vfs.FS, path string) (bool, error) {
	const head, samples = 1 << 20, 64
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return false, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	zeros := func(off, length int64) (bool, error) {
		b := make([]byte, min(length, size-off))
		if _, err := f.ReadAt(b, off); err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		return len(bytes.TrimLeft(b, "\x00")) == 0, nil
	}
	empty, err := zeros(0, head)
	for i := int64(0); i < samples && empty && err == nil; i++ {
		empty, err = zeros(size/samples*i, 4096)
	}
	return empty, err
}

// checkRoot returns an error if the root cannot hold a tree: it has to exist, and the default root has to be a
// filesystem of its own, so that logs never fill another one.
func checkRoot(env Env, root string, isDefault, mustBeMounted bool) error {
	stat := os.Stat
	if env.FS != vfs.OS {
		stat = env.FS.Lstat
	}
	st, err := stat(root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return refusal.NotFound.New("make it and mount its filesystem, or name another root with --root or MARS_ROOT",
			"the root %s does not exist", root)
	case err != nil:
		return err
	case !st.IsDir():
		return refusal.New("", "the root %s is not a directory", root)
	}
	if !isDefault || !mustBeMounted {
		return nil
	}
	mounted, err := env.IsMountPoint(root)
	if err != nil {
		return err
	}
	if !mounted {
		return refusal.New("mount a filesystem of its own there; transaction logs must not fill another one",
			"%s is not a mount point", root)
	}
	return nil
}

// NodeName returns the name of this node: the option, the environment variable, or the host name without its domain.
func NodeName(env Env, opt string) (string, error) {
	opt = cmp.Or(opt, env.Getenv("MARS_NODE"))
	if opt != "" {
		return opt, nil
	}
	name, err := env.Hostname()
	if err != nil {
		return "", fmt.Errorf("find out the name of this node: %w; name it with --node", err)
	}
	name, _, _ = strings.Cut(name, ".")
	return name, nil
}

// isRoot reports whether the process may change a root-owned tree.
func isRoot() bool { return syscall.Geteuid() == 0 }

// getenv is os.Getenv. It finds the home directory also for programs that a service manager starts without HOME.
func getenv(name string) string {
	v := os.Getenv(name)
	if v == "" && name == "HOME" {
		if u, err := user.Current(); err == nil {
			return u.HomeDir
		}
	}
	return v
}

func (s *Session) ages() *Ages {
	return NewAges(s.Env.FS, s.Tree.Root(), s.Node, s.Env.Now)
}

// Age returns how long ago a link with that stamp was written.
func (s *Session) Age(stamp symlinktree.Stamp) time.Duration {
	return s.ages().OfLink(stamp, s.Tree.Clock().Now())
}

// StampBefore returns the newest stamp of links that have at least that age.
func (s *Session) StampBefore(age time.Duration) symlinktree.Stamp {
	return s.ages().Links().Before(age, s.Tree.Clock().Now())
}

// TimeBefore returns the newest time of files that have at least that age. A clock that was set forward does not make
// them older.
func (s *Session) TimeBefore(age time.Duration) time.Time {
	return time.Unix(0, min(s.Env.Now().Add(-age).UnixNano(), int64(s.StampBefore(age))))
}
