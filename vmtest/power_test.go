//go:build e2e

package vmtest

import (
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// TestPowerCut: the power of the primary is cut under load. After the reboot it is primary again, its file system is
// clean, and no acknowledged record is lost. TestPowerControl is the control.
func TestPowerCut(t *testing.T) {
	for _, fs := range filesystems[:short(1, 2)] {
		t.Run(fs, func(t *testing.T) {
			n := NewPrimary(t, dataSize)
			n.MakeFS(fs)
			w := n.StartWriter()
			w.More(50)
			for range short(1, 4) {
				n.PowerCut()
				begin := time.Now()
				n.Boot()
				n.StartMarsd()
				n.WaitDevice()
				t.Logf("device there %.1f s after the power", time.Since(begin).Seconds())
				n.Mount(fs) // replays the journal
				w.Verify()
				n.Umount()
				n.CheckFS(fs)
				n.NoKernelErrors()
				n.Mount(fs)
				w.start()
				w.More(50)
			}
			w.Stop()
			w.Verify()
			controlRecords(t, w)
		})
	}
}

// TestPowerControl: a marsd that acknowledges a FLUSH without flushing loses records in the same test.
func TestPowerControl(t *testing.T) {
	testutil.Soak(t)
	n := NewNode(t, "hosta", dataSize)
	n.Args = []string{"--durability", "none", "--writeback-age", "1h"}
	n.MakePrimary()
	n.MakeFS("ext4")
	n.Sh("sync; sysctl -w vm.dirty_writeback_centisecs=0")
	w := n.StartWriter()
	w.More(50)
	n.PowerCut()
	n.Boot()
	n.StartMarsd()
	n.WaitDevice()
	if r := n.Try(stepLimit, "/bin/busybox", "mount", "-t", "ext4", device, "/mnt"); r.Code != 0 {
		t.Logf("not even a file system: %s", r.Stderr)
		return
	}
	r := w.verify(w.Acked())
	t.Logf("of %d records: %s", w.Acked(), r.Stdout)
	if r.Code == 0 {
		t.Error("no record is lost without a FLUSH: the test of the power cut proves nothing")
	}
}

// TestReboot: after an orderly reboot the machine is primary again and serves the same data.
func TestReboot(t *testing.T) {
	testutil.Soak(t)
	for _, fs := range filesystems {
		t.Run(fs, func(t *testing.T) {
			n := NewPrimary(t, dataSize)
			n.MakeFS(fs)
			w := n.StartWriter()
			w.More(50)
			w.Stop()
			n.Umount()
			n.StopMarsd()
			n.WaitNoDevice()
			n.Run("/bin/busybox", "umount", "/mars")
			n.NoKernelErrors()
			n.PowerOff()
			n.Boot()
			n.StartMarsd()
			n.WaitDevice()
			n.WaitView("is-primary", "1")
			n.Mount(fs)
			w.Verify()
			n.Umount()
			n.CheckFS(fs)
			n.NoKernelErrors()
		})
	}
}
