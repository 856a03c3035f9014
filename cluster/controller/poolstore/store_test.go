package poolstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"mars/cluster/model/pool"
	"mars/device"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

const mib = 1 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newName() pool.Name { return pool.Name{Res: "r0", ID: pool.NewID()} }

// testMemory is a Memory that several stores can share, as those of two starts of marsd do.
type testMemory struct{ id schema.PoolIdentity }

func (m *testMemory) Load() schema.PoolIdentity         { return m.id }
func (m *testMemory) Save(id schema.PoolIdentity) error { m.id = id; return nil }

func TestDirectory(t *testing.T) {
	ctx, spec := t.Context(), conf.Pool{Kind: conf.DirPool, Place: t.TempDir()}
	s, own, link := New(vfs.OS, spec, "a", &testMemory{}), newName(), newName()
	must(t, s.Make(ctx, own, 2*mib))
	must(t, s.Grow(ctx, own, mib))
	must(t, New(vfs.OS, spec, "b", &testMemory{}).Remove(ctx, own))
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

// A directory that version 0.3 has used has no ID. It is known by the disks of the node.
func TestDirectoryWithoutID(t *testing.T) {
	spec := conf.Pool{Kind: conf.DirPool, Place: t.TempDir()}
	s := New(vfs.OS, spec, "a", &testMemory{schema.PoolIdentity{Place: spec.Place, Used: true}})
	if s.Make(t.Context(), newName(), mib) == nil {
		t.Error("the bare mount point has got a disk")
	}
	must(t, os.Mkdir(filepath.Join(spec.Place, "mars.a"), 0o700))
	must(t, s.Make(t.Context(), newName(), mib))
}
