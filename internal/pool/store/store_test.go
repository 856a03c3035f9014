package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"mars/device"
	"mars/internal/pool"
	"mars/internal/testkit/testutil"
	"mars/internal/vfs"
)

const mib = 1 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newName() pool.Name { return pool.Name{Res: "r0", ID: pool.NewID()} }

func TestLimitHoldsForConcurrentOrders(t *testing.T) {
	s := New(vfs.OS, pool.Spec{Kind: pool.Dir, Place: t.TempDir(), Limit: 3 * mib}, "a")
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if err := s.Make(t.Context(), newName(), mib); err != nil && !errors.Is(err, ErrNoSpace) {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	names, _ := s.Disks()
	if st := s.State(); st.Disks != 3 || st.Free != 0 || !errors.Is(s.Grow(t.Context(), names[0], 2*mib), ErrNoSpace) {
		t.Errorf("%+v", st)
	}
}

func TestDirectory(t *testing.T) {
	ctx, spec := t.Context(), pool.Spec{Kind: pool.Dir, Place: t.TempDir()}
	s, own, link := New(vfs.OS, spec, "a"), newName(), newName()
	must(t, s.Make(ctx, own, 2*mib))
	must(t, s.Grow(ctx, own, mib))
	must(t, New(vfs.OS, spec, "b").Remove(ctx, own))
	must(t, os.Symlink(s.Path(own), s.Path(link)))
	for what, err := range map[string]error{
		"making a disk through a symlink": s.Make(ctx, link, 3*mib),
		"enlarging a missing disk":        s.Grow(ctx, newName(), mib),
		"making a disk outside":           s.Make(ctx, pool.Name{Res: "r0", ID: "/../../x"}, mib),
	} {
		if err == nil {
			t.Errorf("%s succeeds", what)
		}
	}
	must(t, s.Remove(ctx, link))
	open, err := device.OpenDisk(vfs.OS, s.Path(link))
	must(t, err)
	if err := s.Remove(ctx, own); !errors.Is(err, device.ErrInUse) || open.Size() != 2*mib {
		t.Errorf("removing an open disk of %d bytes: %v", open.Size(), err)
	}
	must(t, open.Close())
	must(t, s.Remove(ctx, own))
	if st := s.State(); st.Disks != 0 {
		t.Errorf("%+v", st)
	}
}

// TestVolumeGroup runs LVM on a loop device without activation, so that it needs no device-mapper. A file stands for
// the device of the volume.
func TestVolumeGroup(t *testing.T) {
	testutil.Long(t)
	testutil.Program(t, "lvm")
	ctx, dir := t.Context(), t.TempDir()
	loop, _ := testutil.LoopDevice(t, 65*mib)
	t.Setenv("LVM_SYSTEM_DIR", dir)
	must(t, os.WriteFile(filepath.Join(dir, "lvm.conf"), fmt.Appendf(nil, `global { activation=0 locking_dir=%q }
devices { global_filter=["a|^%s$|", "r|.*|"] obtain_device_list_from_udev=0 hints="none" }
`, dir, loop), 0o600))
	run := func(command string) {
		t.Helper()
		_, err := lvm(ctx, strings.Fields(command)...)
		must(t, err)
	}
	s, own, foreign := New(vfs.OS, pool.Spec{Kind: pool.LVM, Place: "marstest"}, "a"), newName(), newName()
	s.backend.(*volumeGroup).devices = dir
	if s.Scan(ctx); !strings.Contains(s.State().Problem, "not found") {
		t.Errorf("without the group: %+v", s.State())
	}
	run("vgcreate marstest " + loop)
	run("lvcreate --zero=n --size=8m marstest --name " + foreign.String())

	if err := s.Make(ctx, own, 3*mib); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("zeroing without a device: %v", err)
	}
	old := bytes.Repeat([]byte{'x'}, 4*mib)
	must(t, os.Mkdir(filepath.Dir(s.Path(own)), 0o700))
	for _, want := range [][]byte{make([]byte, len(old)), old} { // a finished disk is not zeroed again
		must(t, os.WriteFile(s.Path(own), old, 0o600))
		must(t, s.Make(ctx, own, 3*mib))
		if got, _ := os.ReadFile(s.Path(own)); !bytes.Equal(got, want) {
			t.Errorf("the disk does not consist of %q", want[0])
		}
	}
	must(t, s.Grow(ctx, own, 16*mib))
	if st := s.State(); st.Used != 16*mib || st.Free != 40*mib || !errors.Is(s.Grow(ctx, own, 60*mib), ErrNoSpace) {
		t.Errorf("%+v", st)
	}
	if s.Make(ctx, foreign, mib) == nil {
		t.Error("a foreign volume was taken")
	}
	must(t, errors.Join(s.Remove(ctx, foreign), s.Remove(ctx, own)))
	if st := s.State(); st.Disks != 0 || st.Free != 56*mib {
		t.Errorf("only the foreign volume has to be left: %+v", st)
	}
}

func TestThinPoolState(t *testing.T) {
	g := &volumeGroup{group: "vg", thin: "t", tag: "own"}
	disk := row{"lv_name": newName().String(), "lv_size": "2000", "lv_tags": "x,own", "pool_lv": "t",
		"data_percent": "10.00"}
	for _, tt := range []struct {
		zero, data, metadata string
		free                 int64
	}{{"1", "20.00", "5.00", 3000}, {"1", "95.00", "5.00", 0}, {"1", "20.00", "95.00", 0}, {"0", "20.00", "5.00", 0}} {
		s := &Store{spec: pool.Spec{Kind: pool.Thin, Limit: 5000}}
		s.content, s.err = g.thinContent([]row{disk, {
			"lv_name": "t", "segtype": "thin-pool", "lv_size": "1000",
			"zero": tt.zero, "data_percent": tt.data, "metadata_percent": tt.metadata,
		}})
		if st := s.State(); st.Free != tt.free || (st.Problem != "") != (tt.zero == "0") {
			t.Errorf("%+v: %+v", tt, st)
		}
	}
}
