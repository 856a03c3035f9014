//go:build e2e

package rig

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// LinkTarget returns the name of the device to which a link points.
func LinkTarget(link string) string {
	target, _ := os.Readlink(link)
	return filepath.Base(target)
}

// ClearFuse removes the block device that a killed marsd has left. A running one does this itself at its end.
func ClearFuse(n *Node) {
	if n.Running() {
		return
	}
	if target, err := os.Readlink(n.Path("dev/r0")); err == nil && strings.HasPrefix(filepath.Base(target), "loop") {
		Tool(n.T, "losetup", "-d", target)
	}
	point := filepath.Join(n.NBDDir(), "fuse", "r0")
	if b, err := os.ReadFile("/proc/self/mounts"); err == nil && strings.Contains(string(b), " "+point+" ") {
		Tool(n.T, "fusermount3", "-u", "-z", point)
	}
}

// Mount is a kernel filesystem on the device of a node: nbdfuse presents the export as a file, and a loop device makes
// a block device of the file.
type Mount struct {
	T    testing.TB
	Dir  string // mount point of the filesystem
	File string // file of nbdfuse
	Fuse string // mount point of nbdfuse
	Loop string
	nbd  *exec.Cmd
	done chan struct{}
	Up   bool // the filesystem is mounted
}

// Attach creates a block device of n's export, without mounting it.
func Attach(n *Node) *Mount {
	n.T.Helper()
	m := FuseFile(n.T, n.URI("r0"), n.Path("mnt"), n.Path("fuse"))
	m.Loop = LoopDevice(n.T, m.File)
	return m
}

// FuseFile creates a file of an export. dir is the mount point for its filesystem.
func FuseFile(t testing.TB, uri, dir, fuse string) *Mount {
	t.Helper()
	m := &Mount{T: t, Dir: dir, Fuse: fuse, done: make(chan struct{})}
	m.File = filepath.Join(m.Fuse, "nbd")
	for _, d := range []string{m.Dir, m.Fuse} {
		if err := os.MkdirAll(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	m.nbd = exec.Command("nbdfuse", m.File, uri)
	said := fuse + ".log"
	out, err := os.Create(said)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	m.nbd.Stdout, m.nbd.Stderr = out, out
	if err := realnode.Spawn(m.nbd); err != nil {
		t.Fatal(err)
	}
	go func() { _ = m.nbd.Wait(); close(m.done) }()
	t.Cleanup(m.TearDown)
	testutil.WaitFor(t, WaitLimit, "nbdfuse shows the device", func() bool {
		select {
		case <-m.done:
			b, _ := os.ReadFile(said)
			t.Fatalf("nbdfuse has ended: %s", b)
		default:
		}
		st, err := os.Stat(m.File)
		return err == nil && st.Size() > 0
	})
	return m
}

// MountOn creates a block device of n's export and mounts its filesystem.
func MountOn(n *Node) *Mount {
	n.T.Helper()
	m := Attach(n)
	Tool(n.T, "mount", "-t", "ext4", m.Loop, m.Dir)
	m.Up = true
	return m
}

// Umount unmounts the filesystem and removes the block device.
func (m *Mount) Umount() {
	m.T.Helper()
	if m.Up {
		testutil.Unmount(m.T, m.Dir)
		m.Up = false
	}
	m.Release()
}

// Release removes the loop device and the file.
func (m *Mount) Release() {
	m.T.Helper()
	if m.Loop != "" {
		Tool(m.T, "losetup", "-d", m.Loop)
		m.gone()
	}
	if m.nbd == nil {
		return
	}
	Tool(m.T, "fusermount3", "-u", m.Fuse)
	<-m.done
	m.nbd = nil
}

// gone waits until the kernel has released the loop device.
func (m *Mount) gone() {
	m.T.Helper()
	backing := "/sys/block/" + filepath.Base(m.Loop) + "/loop/backing_file"
	testutil.WaitFor(m.T, WaitLimit, m.Loop+" is free", func() bool {
		b, err := os.ReadFile(backing)
		return errors.Is(err, os.ErrNotExist) || (err == nil && !strings.Contains(string(b), m.Fuse))
	})
	m.Loop = ""
}

// TearDown removes everything although the device no longer answers: nbdfuse does not reconnect, so all I/O of the
// filesystem fails.
func (m *Mount) TearDown() {
	if m.Up {
		if err := syscall.Unmount(m.Dir, syscall.MNT_DETACH); err != nil {
			m.T.Errorf("umount %s: %v", m.Dir, err)
		}
		m.Up = false
	}
	if m.Loop != "" {
		if out, err := exec.Command("losetup", "-d", m.Loop).CombinedOutput(); err != nil {
			m.T.Errorf("losetup -d %s: %v: %s", m.Loop, err, out)
		}
		m.gone()
	}
	if m.nbd == nil {
		return
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		m.T.Error(err)
	}
	if strings.Contains(string(mounts), " "+m.Fuse+" ") { // nbdfuse may have failed at its start
		if out, err := exec.Command("fusermount3", "-u", "-z", m.Fuse).CombinedOutput(); err != nil {
			m.T.Errorf("fusermount3 -u -z %s: %v: %s", m.Fuse, err, out)
		}
	}
	select {
	case <-m.done:
	case <-time.After(5 * time.Second):
		_ = m.nbd.Process.Kill()
		<-m.done
	}
	m.nbd = nil
}

// Fsck checks that the filesystem is clean.
func (m *Mount) Fsck() {
	m.T.Helper()
	Tool(m.T, "e2fsck", "-f", "-n", m.Loop)
}

// FileSystem is a file system for a crash disk.
type FileSystem struct {
	Name       string
	Size       int64    // of the crash disk for /mars
	SectorSize int64    // of that disk, in bytes
	Mkfs       []string // command, without the path of the image
}

var (
	Ext4  = FileSystem{"ext4", 160 * MiB, 512, []string{"mke2fs", "-q", "-F", "-t", "ext4", "-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard"}}
	XFS   = FileSystem{"xfs", 320 * MiB, 512, []string{"mkfs.xfs", "-q", "-f", "-K"}}
	Btrfs = FileSystem{"btrfs", 320 * MiB, 512, []string{"mkfs.btrfs", "-q", "-f", "-K", "-m", "single"}}
)

// MountFuse mounts a new file system on the device of attach-fuse.
func MountFuse(a *Node) (point string) {
	t := a.T
	t.Cleanup(func() { ClearFuse(a) })
	a.Adm("attach-fuse", "r0")
	point = t.TempDir()
	Tool(t, "mkfs.ext4", "-q", "-F", a.Path("dev/r0"))
	Tool(t, "mount", "-t", "ext4", a.Path("dev/r0"), point)
	t.Cleanup(func() {
		if _, err := TryTool(t, "mountpoint", "-q", point); err == nil {
			testutil.Unmount(t, point)
		}
	})
	return point
}
