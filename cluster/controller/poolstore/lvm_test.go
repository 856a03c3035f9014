package poolstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/format/conf"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// spareDisks has two disks of a virtual machine with device-mapper. With them, LVM activates its volumes.
var spareDisks = strings.Fields(os.Getenv("MARS_SPARE_DISKS"))

// lab runs LVM on two loop devices without activation, so that it needs no device-mapper. Files in dir stand for the
// devices of the volumes.
type lab struct {
	t             *testing.T
	dir           string
	first, second string
}

func newLab(t *testing.T) *lab {
	testutil.Long(t)
	testutil.Program(t, "lvm")
	l := &lab{t: t, dir: t.TempDir()}
	if len(spareDisks) > 0 {
		l.first, l.second = spareDisks[0], spareDisks[1]
		must(t, errors.Join(os.WriteFile(l.first, make([]byte, mib), 0), os.WriteFile(l.second, make([]byte, mib), 0)))
	} else {
		l.first, _ = testutil.LoopDevice(t, 65*mib)
		l.second, _ = testutil.LoopDevice(t, 65*mib)
	}
	t.Setenv("LVM_SYSTEM_DIR", l.dir)
	l.show(l.first)
	return l
}

// show lets LVM see only these devices.
func (l *lab) show(devices ...string) {
	must(l.t, os.WriteFile(filepath.Join(l.dir, "lvm.conf"), fmt.Appendf(nil, `
global { activation=%d locking_dir=%q thin_check_executable="" }
activation { udev_sync=0 udev_rules=0 monitoring=0 }
devices { global_filter=["a#^(%s)$#", "r|.*|"] obtain_device_list_from_udev=0 hints="none" }
`, min(1, len(spareDisks)), l.dir, strings.Join(devices, "|")), 0o600))
}

func (l *lab) run(command string) {
	l.t.Helper()
	_, err := lvm(l.t.Context(), strings.Fields(command)...)
	must(l.t, err)
}

func (l *lab) open(spec conf.Pool, node string, memory Memory) *Store {
	s := New(vfs.OS, spec, node, memory)
	s.backend.backend.(*volumeGroup).devices = l.dir
	s.Scan(l.t.Context())
	return s
}

var groupSpec = conf.Pool{Kind: conf.LVMPool, Place: "marstest"}

// A second group of the same name does not disturb the pool, and a missing physical volume breaks it.
func TestDevicesOfVolumeGroup(t *testing.T) {
	l, memory := newLab(t), &testMemory{}
	l.run("vgcreate marstest " + l.first)
	s := l.open(groupSpec, "a", memory)
	want := func(when string, s *Store, free int64, problem string) {
		t.Helper()
		s.Scan(t.Context())
		if s.State().Free != free || !strings.Contains(s.State().Problem, problem) {
			t.Errorf("%s: %+v", when, s.State())
		}
	}
	l.show(l.second)
	l.run("vgcreate marstest " + l.second)
	l.show(l.first, l.second)
	want("beside a second group", s, 64*mib, "")
	want("after a restart beside a second group", l.open(groupSpec, "a", memory), 64*mib, "")
	l.show(l.second)
	l.run("vgremove marstest")
	l.show(l.first, l.second)
	l.run("vgextend marstest " + l.second)
	want("with a further device", s, 128*mib, "")
	l.show(l.first)
	want("without that device", s, 0, "is missing")
}

// A missing physical volume fails only the disks on it, and none counts as deleted.
func TestIncompleteVolumeGroup(t *testing.T) {
	ctx := t.Context()
	l := newLab(t)
	l.show(l.first, l.second)
	l.run("vgcreate marstest " + l.first + " " + l.second)
	sound, damaged := newName(), newName()
	const create = "lvcreate --zero=n --size=4m --addtag=mars.node=a marstest --name="
	l.run(create + sound.String() + " " + l.first)
	l.run(create + damaged.String() + " " + l.second)
	l.show(l.first)
	s := l.open(groupSpec, "a", &testMemory{})
	must(t, s.Grow(ctx, sound, unit))
	if s.Grow(ctx, damaged, unit) == nil || s.Lacks(s.Path(damaged)) {
		t.Error("the disk on the missing volume counts as sound, or as deleted")
	}
	if s.Grow(ctx, sound, 2*unit) == nil || s.Remove(ctx, sound) == nil || s.State().Problem == "" {
		t.Errorf("an incomplete group accepts changes: %+v", s.State())
	}
	l.show(l.first, l.second)
	s.Scan(ctx)
	must(t, s.Grow(ctx, damaged, 2*unit))
}

func TestVolumeGroup(t *testing.T) {
	ctx, l := t.Context(), newLab(t)
	s, own, foreign := l.open(groupSpec, "a", &testMemory{}), newName(), newName()
	if !strings.Contains(s.State().Problem, "not found") {
		t.Errorf("without the group: %+v", s.State())
	}
	l.run("vgcreate marstest " + l.first)
	l.run("lvcreate --zero=n --size=8m marstest --name " + foreign.String())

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
		s := &Store{spec: conf.Pool{Kind: conf.ThinPool, Limit: 5000}}
		s.content, s.err = g.thinContent([]row{disk, {
			"lv_name": "t", "segtype": "thin-pool", "lv_size": "1000",
			"zero": tt.zero, "data_percent": tt.data, "metadata_percent": tt.metadata,
		}})
		if st := s.State(); st.Free != tt.free || (st.Problem != "") != (tt.zero == "0") {
			t.Errorf("%+v: %+v", tt, st)
		}
	}
}
