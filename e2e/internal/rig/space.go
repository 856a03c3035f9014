//go:build e2e

package rig

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// HasOwnSpace reports whether /mars of the node is a file system of its own. Otherwise its free space depends on the
// machine that runs the tests.
func (n *Node) HasOwnSpace() bool {
	return n.Index < len(n.Cluster.opt.mars) && n.Cluster.opt.mars[n.Index] > 0
}

// Remove removes the file.
func (f *Fill) Remove() {
	f.N.T.Helper()
	if err := os.Remove(f.Path()); err != nil {
		f.N.T.Fatal(err)
	}
}

// SmallFS mounts a filesystem of the given size on dir.
func SmallFS(t testing.TB, dir string, size int64) {
	t.Helper()
	if os.Getuid() != 0 {
		testutil.Skip(t, "needs root: a filesystem of its own for /mars")
	}
	if err := syscall.Mount("mars", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", size)); err != nil {
		t.Fatalf("mount a tmpfs of %d bytes on %s: %v", size, dir, err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Errorf("umount %s: %v", dir, err)
		}
	})
}

// Fill is a file of another program in a node's /mars.
type Fill struct {
	N    *Node
	Size int64
}

// Path returns the path of the file.
func (f *Fill) Path() string { return filepath.Join(f.N.Root(), "foreign") }

// Set changes the length of the file, up to the free space.
func (f *Fill) Set(bytes int64) {
	f.N.T.Helper()
	file, err := os.OpenFile(f.Path(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		f.N.T.Fatal(err)
	}
	defer file.Close()
	if bytes < f.Size {
		err = file.Truncate(bytes)
	} else {
		for at := f.Size; at < bytes && err == nil; at += 1 << 20 {
			err = syscall.Fallocate(int(file.Fd()), 0, at, min(1<<20, bytes-at))
			if err == syscall.ENOSPC {
				bytes, err = at, nil
				break
			}
		}
	}
	if err != nil {
		f.N.T.Fatal(err)
	}
	f.Size = bytes
}

// TakeAllSpace grows the file until writes to r0 bypass the log. It also takes the space that marsd frees meanwhile:
// marsd deletes logs when space gets low, which can spare it emergency mode.
func (f *Fill) TakeAllSpace() {
	f.N.T.Helper()
	if !f.N.HasOwnSpace() {
		f.N.T.Fatalf("/mars of %s is not a file system of its own", f.N.Name)
	}
	f.N.WaitFor("bypasses the log", func() bool {
		f.Set(f.N.Cluster.opt.mars[f.N.Index])
		return f.N.isUnlogged()
	})
}
