//go:build e2e

package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// seconds is the limit for reporting an error.
const seconds = 15 * time.Second

// TestDiskError: while the primary's disk rejects writes, clients notice nothing. While it rejects reads, these come
// from the replica, or return EIO without one. Both nodes report the error, and writeback continues by itself when the
// disk works again.
func TestDiskError(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs("--writeback-age", "200ms"))
	a, b := c.Nodes[0], c.Nodes[1]
	image := make([]byte, 16*rig.MiB)
	sick := rig.NewSickDisk(a, int64(len(image)))
	a.CreateResource(sick.Path)
	b.JoinResource(b.Disk("disk", int64(len(image))))
	l := rig.StartLoad(a, image)
	l.More(a, 100)

	sick.Fail("pwrite", "zero", "trim")
	since := time.Now()
	a.WaitFor("reports the disk error", func() bool { return a.View("disk-error", "r0") == "-5" })
	if d := time.Since(since); d > testutil.Extended(seconds) {
		t.Errorf("the disk error was reported after %v, want %v", d, seconds)
	}
	b.WaitFor("receives the report of the disk error", func() bool { return b.Res("actual-hosta/disk-error") == "-5" })
	out := a.Adm("view", "r0")
	for _, want := range []string{"DISK_ERROR=-5", "err-disk", "input/output error"} {
		if !strings.Contains(out, want) {
			t.Errorf("view lacks %q:\n%s", want, out)
		}
	}
	if !strings.Contains(a.Log(), "writeback failed") {
		t.Error("marsd has not logged that writeback fails")
	}
	pos := a.Res("replay-hosta")
	l.More(a, 500) // clients still get no error
	if now := a.Res("replay-hosta"); strings.Split(now, ",")[1] != strings.Split(pos, ",")[1] {
		t.Errorf("the position moved from %s to %s although the disk rejects writes", pos, now)
	}
	l.Finish()
	rig.AwaitLog(a, b)
	sick.Heal()
	a.WaitFor("reports no disk error", func() bool { return a.View("disk-error", "r0") == "0" })
	a.WaitFor("everything is written back", func() bool { return strings.HasSuffix(a.Res("replay-hosta"), ",0") })

	// Only data that is neither in the log nor in memory is read from the disk.
	if err := os.WriteFile("/proc/sys/vm/drop_caches", []byte("1"), 0); err == nil {
		sick.Fail("pread")
		cl := a.Client()
		p := make([]byte, 65536)
		for off := 0; off < len(image); off += len(p) {
			if err := cl.Read(t.Context(), p, int64(off)); err != nil || !bytes.Equal(p, image[off:][:len(p)]) {
				t.Fatalf("the read at %d of a failing disk has not the data of the replica: %v", off, err)
			}
		}
		if !strings.Contains(a.Log(), "a replica has answered") {
			t.Error("marsd has not logged a read from the replica")
		}
		b.Adm("down", "r0")
		if err := cl.Read(t.Context(), p, 0); !errors.Is(err, syscall.EIO) {
			t.Errorf("read of a failing disk without a replica: %v, want EIO", err)
		}
		a.WaitFor("reports the read error", func() bool { return a.View("disk-error", "r0") == "-5" })
		if err := cl.Write(t.Context(), image[:4096], 0); err != nil {
			t.Errorf("write while reads fail: %v", err)
		}
		b.Adm("up", "r0")
		sick.Heal()
		if err := cl.Read(context.Background(), p, 0); err != nil || !bytes.Equal(p, image[:len(p)]) {
			t.Errorf("read of the repaired disk: %v, right content: %v", err, bytes.Equal(p, image[:len(p)]))
		}
		cl.Close()
	} else {
		t.Logf("the page cache cannot be dropped, reads of a failing disk are not tested: %v", err)
	}
	rig.EqualDisks(t, image, a, map[*rig.Node]string{a: sick.Backing, b: b.Path("disk")})
}

// TestReadFromReleasedReplica: a primary whose disk is lost reads the present from the previous release, which lags.
func TestReadFromReleasedReplica(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, old := c.Nodes[0], c.Nodes[1]
	old.Bin = rig.ReleasedBin(t, rig.PreviousRelease)
	c.Form()
	image, disks := rig.Replicate(a, old, 4*rig.MiB)
	a.QemuWrite(image, 1, rig.MiB)
	rig.Settle(a, old)
	old.Adm("pause-replay", "r0")
	a.Adm("log-rotate", "r0")
	a.QemuWrite(image, 2, rig.MiB)
	a.WaitView("replay-rest", "0")
	cl, got := a.Client(), make([]byte, len(image))
	defer cl.Close()
	if err := errors.Join(os.Truncate(disks[a], 0), cl.Read(t.Context(), got, 0)); err != nil || !bytes.Equal(got, image) {
		t.Errorf("the client does not read the present: %v", err)
	}
}

// TestLogFull: /mars is full and emergency mode is disabled. Clients get ENOSPC, marsd logs it, no acknowledged write
// is lost, and writes succeed again when there is space.
func TestLogFull(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.Apart())
	a, b := c.Nodes[0], c.Nodes[1]
	if err := syscall.Mount("tmpfs", a.Root(), "tmpfs", 0, "size=24m"); err != nil {
		testutil.Skip(t, "tmpfs: "+err.Error())
	}
	gone := false
	umount := func() {
		if !gone {
			gone = true
			a.End()
			if err := syscall.Unmount(a.Root(), syscall.MNT_DETACH); err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(umount)
	a.Args = append(a.Args, "--emergency=false") // otherwise the primary would write to its disk alone
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Start()
	b.CopySecret(a)
	b.Start()
	b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	image := make([]byte, 16*rig.MiB)
	a.CreateResource(a.Disk("disk", int64(len(image))))
	b.JoinResource(b.Disk("disk", int64(len(image))))

	b.Adm("pause-replay", "r0") // otherwise marsd would delete logs that both have replayed
	ballast := filepath.Join(a.Root(), "ballast")
	if err := os.WriteFile(ballast, make([]byte, 16*rig.MiB), 0o600); err != nil {
		t.Fatal(err)
	}
	cl := a.Client()
	ctx := context.Background()
	var failed error
	for i := 0; failed == nil && i < 4096; i++ {
		off := int64(i%4096) * 4096
		p := bytes.Repeat([]byte{byte(i + 1), byte(i >> 8)}, 2048)
		if failed = cl.Write(ctx, p, off); failed == nil {
			copy(image[off:], p)
		}
	}
	if !errors.Is(failed, syscall.ENOSPC) {
		t.Fatalf("writing into a full /mars: %v, want ENOSPC", failed)
	}
	// qemu pauses the guest only for this error (werror=enospc).
	if out, err := rig.TryTool(t, "qemu-io", "-f", "raw", "-c", fmt.Sprintf("write -P 0xab %d 4096", len(image)-4096), a.URI("r0")); err == nil || !strings.Contains(out, "No space left on device") {
		t.Errorf("qemu-io writes to a full log: %v, want \"No space left on device\": %s", err, out)
	}
	a.WaitFor("logs the lack of space", func() bool { return strings.Contains(a.Log(), "no space left") })
	p := make([]byte, 4096)
	if err := cl.Read(ctx, p, 0); err != nil || !bytes.Equal(p, image[:4096]) {
		t.Errorf("read while the log is full: %v", err)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	a.WaitFor("writes succeed again", func() bool {
		q := bytes.Repeat([]byte{0xab}, 4096)
		if cl.Write(ctx, q, int64(len(image))-4096) != nil {
			return false
		}
		copy(image[len(image)-4096:], q)
		return true
	})
	if err := cl.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	cl.Close()
	b.Adm("resume-replay", "r0")
	rig.EqualDisks(t, image, a, map[*rig.Node]string{a: a.Path("disk"), b: b.Path("disk")})
	if s := b.View("is-split-brain", "r0"); s != "0" {
		t.Errorf("is-split-brain is %s, want 0", s)
	}
	umount()
}
