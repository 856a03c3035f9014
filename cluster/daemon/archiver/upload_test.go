package archiver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// memoryStore is a store with locks, which counts and delays its requests in fake time.
type memoryStore struct {
	store.Store
	mu       sync.Mutex
	objects  map[string]*memoryObject
	requests int
	refused  func(name string) bool // an upload
}

type memoryObject struct {
	store.Object
	data   []byte
	locked time.Time
	err    error // of a read
}

const requestTime = 100 * time.Millisecond

func (s *memoryStore) request() (end func()) {
	time.Sleep(requestTime)
	s.mu.Lock()
	s.requests++
	return s.mu.Unlock
}

func (s *memoryStore) Check(context.Context) error { return nil }

func (s *memoryStore) Bind(context.Context, []string) (string, error) { return "", nil }

func (s *memoryStore) Put(_ context.Context, name string, data []byte, until time.Time) error {
	defer s.request()()
	if s.refused != nil && s.refused(name) {
		return errors.New("refused")
	}
	s.objects[name] = &memoryObject{Object: store.Object{Name: name, Size: int64(len(data)), Stored: time.Now()}, data: data, locked: until}
	return nil
}

func (s *memoryStore) Read(_ context.Context, o store.Object, p []byte, off int64) error {
	defer s.request()()
	if s.objects[o.Name] == nil {
		return fs.ErrNotExist
	}
	copy(p, s.objects[o.Name].data[off:])
	return s.objects[o.Name].err
}

func (s *memoryStore) List(_ context.Context, dir string) (list []store.Object, _ time.Time, _ error) {
	defer s.request()()
	for name, o := range s.objects {
		if strings.HasPrefix(name, dir+"/") {
			list = append(list, o.Object)
		}
	}
	s.requests += (len(list) - 1) / 1000
	return list, time.Now(), nil
}

func (s *memoryStore) Delete(_ context.Context, o store.Object) error {
	defer s.request()()
	if s.objects[o.Name].locked.After(time.Now()) {
		return store.ErrLocked
	}
	delete(s.objects, o.Name)
	return nil
}

func (s *memoryStore) Lock(_ context.Context, o store.Object, until time.Time) error {
	defer s.request()()
	s.objects[o.Name].locked = until
	return nil
}

func (s *memoryStore) names(text string) []string {
	return lists.Filter(slices.Sorted(maps.Keys(s.objects)), func(name string) bool { return strings.Contains(name, text) })
}

type memoryDisk []byte

func (d memoryDisk) ReadAt(p []byte, off int64) (int, error)  { return copy(p, d[off:]), nil }
func (d memoryDisk) WriteAt(p []byte, off int64) (int, error) { return copy(d[off:], p), nil }
func (d memoryDisk) Zero(off, length int64) error             { clear(d[off:][:length]); return nil }

const testBlock = 4096

// smallParts writes the backups of a disk in memory with one block in each part, so that a small disk has groups.
type smallParts struct {
	*writer
	t          *testing.T
	bucket     *memoryStore
	restoreKey archive.Key
	rng        *rand.Rand
	disk       []byte
	changed    extent.Ranges
}

func withSmallParts(t *testing.T, blocks int, encrypted bool, test func(*smallParts)) {
	seed := testutil.Seed(t)
	synctest.Test(t, func(t *testing.T) {
		x := &smallParts{t: t, bucket: &memoryStore{objects: make(map[string]*memoryObject)}, rng: rand.New(rand.NewPCG(seed, 0)),
			disk: make([]byte, blocks*testBlock)}
		x.writer = &writer{store: x.bucket, Archiver: &Archiver{r: new(replica.Replica), cfg: Config{Now: time.Now, Turns: NewTurns()}}}
		x.r.Log = slog.New(slog.DiscardHandler)
		if encrypted {
			restore, write, _ := archive.NewKey()
			x.restoreKey, _ = archive.ParseKey([]byte(restore))
			x.key, _ = archive.ParseKey([]byte(write))
		}
		x.Dir, x.Chain = "r0.01234567", archive.NewChainName("a", x.key)
		x.must(x.put(t.Context(), archive.NewBuilder(x.key), &archive.Name{State: x.newID(), Kind: archive.Note}, archive.Header{Facts: new(archive.Facts)}))
		x.change(2 * blocks)
		test(x)
	})
}

func (x *smallParts) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *smallParts) change(blocks int) {
	for range blocks {
		at := x.rng.IntN(len(x.disk)/testBlock) * testBlock
		x.disk[at] = byte(x.rng.IntN(8)) // some become zeroes
		x.changed.Add(extent.Range{Off: int64(at), Len: testBlock})
	}
}

func (x *smallParts) read(b *archive.Builder, start int64) (end int64, err error) {
	visit := func(addr, length int64) error {
		for end = addr; end < addr+length; end += testBlock {
			if !b.Empty() {
				return errFull
			}
			b.AddBlocks(end, x.disk[end:][:testBlock])
		}
		return nil
	}
	rest := extent.Between(start, int64(len(x.disk)))
	err = x.withUnchanged(x.t.Context(), start, visit, func(visit func(addr, length int64) error) (err error) {
		for r, changed := range x.changed.Split(rest) {
			if err == nil && (changed || x.Pending.Below == "") {
				err = visit(r.Off, r.Len)
			}
		}
		return err
	})
	if err == errFull {
		return end, nil
	}
	return rest.End(), err
}

// backUp begins or continues a backup, which merges the images above onto unless that is "".
func (x *smallParts) backUp(onto string) error {
	_, err := x.list(x.t.Context())
	layout := volume.Plain(int64(len(x.disk)))
	x.must(err)
	if x.Pending.ID == "" {
		at := logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}, Offset: x.Number}
		x.setPending(image{state: state{ID: x.newID(), At: at, Time: time.Now(), Layout: layout}, Kind: archive.Backup, Gap: windowHoleBackup,
			Below: x.Day.ID, Onto: onto})
	}
	for x.Pending.ID != "" {
		if err := x.storeRound(x.t.Context(), x.read, archive.Header{Layout: layout.String()}); err != nil {
			return err
		}
	}
	x.changed = nil
	return nil
}

func (x *smallParts) listing() *archive.Archive {
	a, err := archive.Open(x.t.Context(), x.bucket, x.Dir, x.restoreKey, time.Time{})
	x.must(err)
	return a
}

// wantDisk compares a restore and a view of the newest backup with the disk, and returns the time of the restore.
func (x *smallParts) wantDisk() time.Duration {
	x.t.Helper()
	ctx, restored, viewed := x.t.Context(), bytes.Repeat([]byte{9}, len(x.disk)), make([]byte, len(x.disk))
	p, err := x.listing().Find(ctx, timeline.PointInTime{}, "")
	x.must(err)
	began := time.Now()
	x.must(p.Restore(ctx, map[string]archive.Disk{"": memoryDisk(restored)}, false, func(_, _ int64) {}))
	took := time.Since(began)
	view, err := p.View(ctx)
	x.must(err)
	began = time.Now()
	x.must(view.ReadAt(ctx, viewed[:1], 0))
	if time.Since(began) > 4*requestTime {
		x.t.Errorf("the first read takes %v", time.Since(began))
	}
	x.must(view.ReadAt(ctx, viewed, 0))
	if !bytes.Equal(restored, x.disk) || !bytes.Equal(viewed, x.disk) {
		x.t.Fatal("the backup has wrong content")
	}
	return took
}

func (x *smallParts) prune() archive.Pruned {
	result, err := x.listing().Prune(x.t.Context(), archive.Pruning{Now: time.Now(), AtOnce: true, Policy: schema.ArchiveRetention{Keep: time.Nanosecond}})
	x.must(err)
	return result
}

// The requests of a small backup and of a listing depend neither on the parts nor on the backups. Large transfers do not
// wait for each request.
func TestRequests(t *testing.T) {
	testutil.Long(t)
	const parts = 4100
	withSmallParts(t, parts, false, func(x *smallParts) {
		began := time.Now()
		x.must(x.backUp(""))
		if time.Since(began) > parts*requestTime/3 {
			x.t.Errorf("the first backup takes %v", time.Since(began))
		}
		for range 20 {
			x.change(1)
			x.bucket.requests = 0
			x.must(x.backUp(""))
			if x.bucket.requests > 14 {
				x.t.Fatalf("a small backup takes %d requests", x.bucket.requests)
			}
		}
		x.bucket.requests = 0
		a, stored := x.listing(), int64(0)
		for _, span := range a.Spans() {
			if _, last, err := span.Headers(x.t.Context()); err != nil || last.Layout != x.Tip.Layout.String() {
				x.t.Errorf("%+v, %v", last, err)
			}
		}
		for _, o := range x.bucket.objects {
			stored += o.Size
		}
		if x.bucket.requests > 2 || a.Objects > 40 || a.Bytes != stored {
			x.t.Errorf("%d requests list %d objects with %d of %d bytes", x.bucket.requests, a.Objects, a.Bytes, stored)
		}
		if took := x.wantDisk(); took > parts*requestTime/3 {
			x.t.Errorf("the restore takes %v", took)
		}
		delete(x.bucket.objects, x.bucket.names(".parts/")[x.rng.IntN(4000)])
		x.must(errors.Join(x.backUp(""), x.backUp(""))) // their samples have all groups
		x.wantDisk()
	})
}

// The next backup needs no lost object. Of a lost part it stores only the range again.
func TestLostObjects(t *testing.T) {
	faults := map[string]func(*memoryStore, *memoryObject){
		"missing":    func(s *memoryStore, o *memoryObject) { delete(s.objects, o.Name) },
		"cut":        func(_ *memoryStore, o *memoryObject) { o.Size-- },
		"cold":       func(_ *memoryStore, o *memoryObject) { o.Cold, o.err = true, store.ErrCold },
		"unreadable": func(_ *memoryStore, o *memoryObject) { o.err = store.ErrUnreadable },
	}
	for fault, spoil := range faults {
		for kind, uploads := range map[string]int{".part.0-": 1, ".parts/": 1, ".index.": 17, ".backup.": 17} {
			t.Run(fault+kind, func(t *testing.T) {
				withSmallParts(t, 16, true, func(x *smallParts) {
					x.must(x.backUp(""))
					base, name := x.Day.ID, x.bucket.names(kind)[0]
					spoil(x.bucket, x.bucket.objects[name])
					if fault == "unreadable" && kind != ".backup." { // only a check finds that
						x.replace(x.listing().Chain(x.Chain), name)
					}
					x.must(x.backUp(""))
					if len(x.bucket.names("/"+x.Day.ID+".")) != uploads {
						x.t.Errorf("the backup has %v", x.bucket.names(x.Day.ID))
					}
					x.wantDisk()
					x.replace(x.listing().Chain(x.Chain), name)
					if x.Tip.ID == "" {
						x.t.Error("the object is replaced twice")
					}
					x.change(3)
					if uploads == 1 {
						x.must(x.backUp(base))
						x.prune()
						x.wantDisk()
					}
				})
			})
		}
	}
}

// With the writer key and failing uploads, a merged image gets exactly the blocks of the images that it replaces.
func TestMerge(t *testing.T) {
	withSmallParts(t, 200, true, func(x *smallParts) {
		x.bucket.refused = func(string) bool { return x.bucket.requests%23 == 0 }
		backUp := func(onto string) {
			for x.backUp(onto) != nil {
			}
		}
		backUp("")
		base, all := x.Day.ID, extent.Ranges{}
		for _, onto := range append(make([]string, 9), base) {
			x.change(12)
			for _, r := range x.changed {
				all.Add(r)
			}
			backUp(onto)
		}
		x.prune()
		x.wantDisk()
		ranges := make(map[string]bool)
		for _, name := range x.bucket.names(x.Day.ID + ".part.") {
			_, rest, _ := strings.Cut(name, ".part.")
			ranges[strings.Split(rest, ".")[0]] = true
		}
		left := len(x.bucket.objects) - len(x.bucket.names("/"+base+".")) - len(x.bucket.names("/"+x.Day.ID+".")) - len(x.bucket.names(".note."))
		if int64(len(ranges)+1)*testBlock != all.Bytes() || left != 0 {
			x.t.Errorf("%d parts for %d bytes; %d objects of other images are left", len(ranges), all.Bytes(), left)
		}
	})
}

// Locks and pruning reach the groups, also those of an image whose upload ended before its first index.
func TestLockAndPruneGroups(t *testing.T) {
	withSmallParts(t, 16, false, func(x *smallParts) {
		x.must(x.backUp(""))
		first, until := x.Day.ID, time.Now().Add(30*day)
		x.dropImage(first)
		x.bucket.refused = func(name string) bool { return strings.Contains(name, ".index.") }
		if x.backUp("") == nil || x.prune() != (archive.Pruned{}) {
			x.t.Fatal("the image is complete, or its parts have expired")
		}
		x.must(x.listing().Chain(x.Chain).Lock(x.t.Context(), first, x.Pending.ID, until))
		for name, o := range x.bucket.objects {
			if o.locked != until {
				x.t.Errorf("%s is not locked", name)
			}
		}
		x.dropTip()
		x.bucket.refused = nil
		x.must(x.backUp(""))
		time.Sleep(20 * day)
		if x.prune().Deleted.Objects > 0 {
			x.t.Error("objects of locked images were deleted")
		}
		time.Sleep(20 * day)
		x.prune()
		if len(x.bucket.objects) != len(x.bucket.names(x.Day.ID))+1 {
			x.t.Errorf("left: %v", x.bucket.names(""))
		}
		x.wantDisk()
	})
}

// Depth, space and uploads stay bounded over many images whose changes never overlap.
func TestLevels(t *testing.T) {
	const base = 10 * tib
	for _, c := range []struct{ images, change, old, factor int64 }{
		{365, base / 1000, 0, 2}, {365, base / 1000, 90, 2}, {3650, base / 1000, 0, 4}, {87600, 1 << 20, 0, 7},
	} {
		id := func(i int64) string { return fmt.Sprintf("%010d", i) }
		levels, uploaded := []archive.Level{{ID: id(0), Bytes: base}}, int64(0)
		for i := range c.images {
			next := archive.Level{ID: id(i + 1), Bytes: c.change}
			if onto := mergeParent(levels, id(c.old+1)); baseDue(levels) {
				levels, next.Bytes = nil, base
			} else if onto != "" {
				kept := levelsUpTo(levels, onto)
				levels, next.Bytes = kept, c.change+bytesOf(levels[len(kept):])
			}
			levels, uploaded = append(levels, next), uploaded+next.Bytes
			if len(levels) > maxDepth+1+int(c.old) || bytesOf(levels) > 2*base+c.change {
				t.Fatalf("%+v: %d levels with %d bytes", c, len(levels), bytesOf(levels))
			}
		}
		if uploaded > c.factor*c.images*c.change {
			t.Errorf("%+v: %.2f times the changes", c, float64(uploaded)/float64(c.images*c.change))
		}
	}
}
