package linux

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

func TestLockHolder(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if p, ok := LockHolder(path); ok {
		t.Errorf("LockHolder returns %s for a file without a lock", p)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if p, ok := LockHolder(path); !ok || p.PID != os.Getpid() || !p.Has(path) || p.Has(path+"x") {
		t.Errorf("LockHolder returns %v, %v; want this process, %d", p, ok, os.Getpid())
	}
}

// The holder of another file with the same path does not count. A marsd in a container has such a lock.
func TestLockHolderOfHiddenFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "lock")
	hidden, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer hidden.Close()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil {
		testutil.Skip(t, "mount: "+err.Error())
	}
	defer testutil.Unmount(t, dir)
	if err := errors.Join(syscall.Flock(int(hidden.Fd()), syscall.LOCK_EX), os.WriteFile(path, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if p, ok := LockHolder(path); ok {
		t.Errorf("LockHolder returns %s, which holds another file", p)
	}
}

func TestListener(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1", "::", "0.0.0.0"} {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			t.Log(err) // this machine has no IPv6
			continue
		}
		addr := l.Addr().String()
		port := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
		for _, a := range []string{addr, "0.0.0.0:" + port, ":" + port} {
			if p, ok := ListeningProcess(a); !ok || p.PID != os.Getpid() {
				t.Errorf("listener at %s that blocks %s: %v, %v; want this process, %d", addr, a, p, ok, os.Getpid())
			}
		}
		if p, ok := ListeningProcess("127.0.0.2:" + port); ok && host == "127.0.0.1" {
			t.Errorf("the listener at %s is reported for another address: %v", addr, p)
		}
		l.Close()
		if p, ok := ListeningProcess(addr); ok {
			t.Errorf("%s: a closed port has the listener %v", addr, p)
		}
	}
}
