package poolstore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"mars/cluster/model/pool"
	"mars/internal/format/conf"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
)

const (
	unit      = 4 * mib // an extent of LVM
	poolLimit = 3 * unit
)

// storage is the place of a pool of one kind.
type storage struct {
	open     func(node string, memory Memory) *Store
	newName  func() pool.Name
	exchange func() // puts other, empty storage in that place; the next call brings the first one back
}

var kinds = map[string]func(*testing.T) storage{
	"directory": func(t *testing.T) storage { return directoryStorage(t, vfs.OS, t.TempDir()) },
	"simulated": func(t *testing.T) storage { return directoryStorage(t, crashfs.New(1), "") },
	"lvm":       func(t *testing.T) storage { return lvmStorage(t, conf.LVMPool, "marstest") },
	"thin":      func(t *testing.T) storage { return lvmStorage(t, conf.ThinPool, "marstest/thin") },
}

func directoryStorage(t *testing.T, fs vfs.FS, dir string) storage {
	spec := conf.Pool{Kind: conf.DirPool, Place: dir + "/pool", Limit: poolLimit}
	must(t, errors.Join(fs.Mkdir(spec.Place, 0o700), fs.Mkdir(dir+"/other", 0o700)))
	return storage{
		open:    func(node string, memory Memory) *Store { return New(fs, spec, node, memory) },
		newName: newName,
		exchange: func() {
			must(t, errors.Join(fs.Rename(spec.Place, dir+"/away"), fs.Rename(dir+"/other", spec.Place), fs.Rename(dir+"/away", dir+"/other")))
		},
	}
}

func lvmStorage(t *testing.T, kind, place string) storage {
	l := newLab(t)
	activate := func(answer string) {
		if kind == conf.ThinPool {
			_, _ = lvm(context.Background(), "vgchange", "--activate="+answer, "marstest") // the group need not exist yet
		}
	}
	t.Cleanup(func() { activate("n") })
	exchange := func() {
		activate("n")
		defer activate("y")
		l.first, l.second = l.second, l.first
		l.show(l.first)
	}
	for range 2 {
		l.run("vgcreate marstest " + l.first)
		if kind == conf.ThinPool {
			l.run("lvcreate --yes --size=32m --zero=y --thin " + place)
		}
		exchange()
	}
	must(t, os.Mkdir(filepath.Join(l.dir, "marstest"), 0o700))
	return storage{
		open: func(node string, memory Memory) *Store {
			return l.open(conf.Pool{Kind: kind, Place: place, Limit: poolLimit}, node, memory)
		},
		newName: func() pool.Name {
			n := newName()
			must(t, os.WriteFile(filepath.Join(l.dir, "marstest", n.String()), make([]byte, mib), 0o600))
			return n
		},
		exchange: exchange,
	}
}

// TestKinds checks the guarantees of the package for each kind of pool.
func TestKinds(t *testing.T) {
	for kind, prepare := range kinds {
		if kind == "thin" && len(spareDisks) == 0 {
			continue // TestThinPool of package vmtest provides them
		}
		for name, check := range map[string]func(*testing.T, storage){"life": checkLife, "limit": checkLimit, "identity": checkIdentity} {
			t.Run(kind+"/"+name, func(t *testing.T) { check(t, prepare(t)) })
		}
	}
}

func wantUsed(t *testing.T, s *Store, bytes int64) {
	t.Helper()
	s.Scan(t.Context())
	if s.State().Used != bytes || s.State().Free != poolLimit-bytes {
		t.Errorf("%+v, want %d used bytes", s.State(), bytes)
	}
}

// checkLife: each order can be repeated, no disk shrinks, and the store of another node does not see the disk.
func checkLife(t *testing.T, x storage) {
	ctx, s, other, n := t.Context(), x.open("a", &testMemory{}), x.open("b", &testMemory{}), x.newName()
	for range 2 {
		must(t, errors.Join(s.Make(ctx, n, unit), s.Grow(ctx, n, 2*unit), other.Remove(ctx, n)))
		wantUsed(t, s, 2*unit)
	}
	wantUsed(t, other, 0)
	for range 2 {
		must(t, s.Remove(ctx, n))
		wantUsed(t, s, 0)
	}
	if s.Grow(ctx, n, unit) == nil || !s.Lacks(s.Path(n)) {
		t.Error("a deleted disk is not reported as missing")
	}
}

// checkLimit: the limit holds for concurrent orders.
func checkLimit(t *testing.T, x storage) {
	s := x.open("a", &testMemory{})
	var wg sync.WaitGroup
	for range 5 {
		n := x.newName()
		wg.Go(func() {
			if err := s.Make(t.Context(), n, unit); err != nil && !errors.Is(err, ErrNoSpace) {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	wantUsed(t, s, poolLimit)
	if names, _ := s.Disks(); len(names) == 0 || !errors.Is(s.Grow(t.Context(), names[0], 2*unit), ErrNoSpace) {
		t.Errorf("a disk grows beyond the limit: %+v", s.State())
	}
}

// checkIdentity: other storage in the place of the pool is a broken pool, also after a restart, until it is reset.
func checkIdentity(t *testing.T, x storage) {
	ctx, memory, n := t.Context(), &testMemory{}, x.newName()
	s := x.open("a", memory)
	must(t, s.Make(ctx, n, unit))
	x.exchange()
	for _, s := range []*Store{s, x.open("a", memory)} {
		if s.Make(ctx, x.newName(), unit) == nil || s.Remove(ctx, n) == nil || s.Lacks(s.Path(n)) || s.State().Problem == "" {
			t.Errorf("other storage counts as the pool: %+v", s.State())
		}
	}
	x.exchange()
	wantUsed(t, s, unit)
	x.exchange()
	*memory = testMemory{}
	wantUsed(t, s, 0)
}
