package main

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"mars/cluster"
	"mars/cmd/internal/settings"
	"mars/device/kernel"
	"mars/internal/testkit/testutil"
)

// Without a usable NBD driver, --kernel-nbd=auto offers sockets and FUSE, and logs what to do; on is an error; off does
// not check the driver.
func TestKernelMode(t *testing.T) {
	open := func(args ...string) (cluster.Config, string, error) {
		t.Helper()
		said := &testutil.Log{}
		s, err := settings.Read(append(args, "--root", t.TempDir(), "--node", "a", "--nbd-dir", filepath.Join(t.TempDir(), "nbd"), "--dev-dir", filepath.Join(t.TempDir(), "dev")))
		if err != nil {
			return cluster.Config{}, "", err
		}
		s.Node.Log = slog.New(slog.NewTextHandler(said, nil))
		err = openKernel(s)
		return s.Node, said.String(), err
	}
	off, said, err := open("--kernel-nbd", "off")
	if err != nil || off.BlockDevices != nil || off.FuseDevices == nil || said != "" {
		t.Errorf("off: %v, %+v, %s", err, off.BlockDevices, said)
	}
	risks := protectFromMemoryPressure()
	if _, warns := off.FuseDevices.(warningFuse); warns != (len(risks) > 0) {
		t.Errorf("FUSE devices have a warning: %v; want one only with risks, which are %v", warns, risks)
	}
	// FUSE devices also need an I/O flusher (PR_GET_IO_FLUSHER).
	if on, err := unix.PrctlRetInt(58, 0, 0, 0, 0); err == nil && on != 1 && becomeFlusher() == nil {
		t.Error("off: marsd is not an I/O flusher")
	}
	if _, _, err := open("--kernel-nbd", "yes"); err == nil || !strings.Contains(err.Error(), "auto, on, off") {
		t.Errorf("--kernel-nbd=yes must be refused: %v", err)
	}
	if _, _, err := open("--nbd-block-size", "777"); err == nil || !strings.Contains(err.Error(), "block size") {
		t.Errorf("block size 777 must be refused: %v", err)
	}
	c, said, err := open()
	if err != nil {
		t.Fatalf("auto: %v", err)
	}
	if c.BlockDevices != nil {
		testutil.Skip(t, "needs a kernel without an NBD driver")
	}
	if c.FuseDevices == nil || !strings.Contains(said, "only sockets") || !strings.Contains(said, "modprobe nbd") || !strings.Contains(said, "attach-fuse") {
		t.Errorf("auto must log the missing driver and the alternatives: %s", said)
	}
	if _, _, err := open("--kernel-nbd", "on"); !errors.Is(err, kernel.ErrNoNBD) {
		t.Errorf("on without a driver: %v, want ErrNoNBD", err)
	}
}
