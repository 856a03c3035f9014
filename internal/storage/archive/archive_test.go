package archive

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

const (
	testDir = "r0.01234567"
	testDay = 24 * time.Hour
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pointInTime is a content that the device has had.
type pointInTime struct {
	Name
	data []byte
}

// author writes a chain for a device in memory.
type author struct {
	t            *testing.T
	root, chain  string
	key          Key
	rng          *rand.Rand
	now          time.Time
	number       int64
	tip          pointInTime
	pointsInTime []pointInTime
}

func sampleKey(t testing.TB) Key {
	text, err := os.ReadFile("testdata/restore.key")
	must(t, err)
	k, err := ParseKey(text)
	must(t, err)
	return k
}

func newAuthor(t *testing.T, seed uint64, size int) *author {
	w := &author{t: t, root: testutil.MemoryDir(t), key: sampleKey(t), rng: rand.New(rand.NewPCG(seed, 0)), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	w.chain = NewChainName("a", w.key)
	w.tip = pointInTime{Name{State: w.id(), Time: w.now, At: logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}}}, make([]byte, size)}
	w.fill(w.tip.data[:size*3/4])
	return w
}

func (w *author) id() string { w.number++; return NewID(w.number) }

func (w *author) fill(p []byte) {
	for i, value := 0, w.rng.IntN(251); i < len(p); i++ {
		p[i] = byte((value + i) % 251)
	}
}

func (w *author) put(b *Builder, n Name, h Header) Name {
	h.Layout = volume.Plain(int64(len(w.tip.data))).String()
	data, err := b.Finish(testDir+"/"+w.chain, &n, h)
	path := filepath.Join(w.root, testDir, w.chain, n.String())
	must(w.t, errors.Join(err, vfs.WriteFile(vfs.OS, path, data, false), os.Chtimes(path, w.now, w.now)))
	return n
}

// image stores the tip in two objects, as its difference to another recovery point.
func (w *author) image(kind Kind, below pointInTime) pointInTime {
	n, half := w.tip.Name, len(w.tip.data)/2/blockSize*blockSize
	n.Kind, n.Parent = kind, below.State
	blocks := func(from, to int) *Builder {
		b := NewBuilder(w.key)
		for at := from; at < to; at += blockSize {
			if block := w.tip.data[at:][:blockSize]; at >= len(below.data) || !bytes.Equal(block, below.data[at:][:blockSize]) {
				b.AddBlocks(int64(at), block)
			}
		}
		return b
	}
	ref := PartRef{End: int64(half)}
	ref.Hash = w.put(blocks(0, half), partName(n, 0, ref), Header{}).Hash
	w.put(blocks(half, len(w.tip.data)), n, Header{Parts: []PartRef{ref}})
	return w.tip
}

// log stores three random writes within a span of time. The device grows by a block.
func (w *author) log(span time.Duration) {
	b := NewBuilder(w.key)
	w.tip.Parent, w.tip.State, w.tip.Kind, w.tip.data = w.tip.State, w.id(), Log, slices.Concat(w.tip.data, make([]byte, blockSize))
	for range 3 {
		w.now = w.now.Add(span / 3)
		w.tip.Time, w.tip.At.Offset, w.tip.data = w.now, w.tip.At.Offset+100, bytes.Clone(w.tip.data)
		off := w.rng.IntN(len(w.tip.data))
		p := w.tip.data[off:min(len(w.tip.data), off+1+w.rng.IntN(20000))]
		r := extent.Range{Off: int64(off), Len: int64(len(p))}
		w.fill(p)
		if w.rng.IntN(4) == 0 {
			clear(p)
			p = nil
		}
		b.AddWrite(r, p, w.now, w.tip.At.Offset)
		w.pointsInTime = append(w.pointsInTime, w.tip)
	}
	w.put(b, w.tip.Name, Header{})
}

func (w *author) note(f Facts) {
	w.put(NewBuilder(w.key), Name{State: w.id(), Kind: Note, Time: w.now}, Header{Facts: &f})
}

// days writes days that begin with an image, and have a step. Each fourth one has a new base.
func (w *author) days(n int) {
	var day pointInTime
	for i := range n {
		if i%4 == 0 {
			day = pointInTime{}
		}
		day = w.image(Day, day)
		w.log(12 * time.Hour)
		w.image(Step, day)
		w.log(6 * time.Hour)
		w.log(6 * time.Hour)
	}
}

func (w *author) open() *Archive {
	s, _ := store.Open(w.root, store.Credentials{}, vfs.OS, func() time.Time { return w.now })
	must(w.t, s.Create(w.t.Context()))
	a, err := Open(w.t.Context(), s, testDir, w.key, time.Time{})
	must(w.t, err)
	return a
}

func (w *author) files(pattern string) []string {
	list, _ := filepath.Glob(filepath.Join(w.root, testDir, "*", pattern))
	return list
}

type memoryDisk []byte

func (d memoryDisk) ReadAt(p []byte, off int64) (int, error)  { return copy(p, d[off:]), nil }
func (d memoryDisk) WriteAt(p []byte, off int64) (int, error) { return copy(d[off:], p), nil }
func (d memoryDisk) Zero(off, length int64) error             { clear(d[off:][:length]); return nil }

func noProgress(_, _ int64) {}

// restore returns the error of a restore. A restore, a resumed one and a view have to give the wanted content otherwise.
func restore(t *testing.T, a *Archive, m timeline.PointInTime, want []byte) error {
	t.Helper()
	p, err := a.Find(t.Context(), m, "")
	if err != nil {
		return err
	}
	disk := memoryDisk(bytes.Repeat([]byte{1}, int(p.Layout.Size())))
	for _, resumed := range []bool{false, true} {
		if err := p.Restore(t.Context(), map[string]Disk{"": disk}, resumed, noProgress); err != nil {
			return err
		} else if !bytes.Equal(disk, want) {
			t.Fatalf("the restore of %v has wrong content; resumed: %v", m, resumed)
		}
		disk[0]++
	}
	view, err := p.View(t.Context())
	must(t, err)
	for at := 0; at < len(disk); at += 50001 {
		must(t, view.ReadAt(t.Context(), disk[at:min(at+50001, len(disk))], int64(at)))
	}
	if !bytes.Equal(disk, want) {
		t.Fatalf("the view of %v has wrong content", m)
	}
	return nil
}

func faults(t *testing.T, a *Archive) (text string) {
	_, err := a.Check(t.Context(), true, noProgress, func(err error) { text += err.Error() + "\n" })
	must(t, err)
	return text
}

func TestEachPointInTime(t *testing.T) {
	w := newAuthor(t, testutil.Seed(t), 5*frameSize)
	w.days(2)
	w.note(Facts{})
	a := w.open()
	for _, m := range w.pointsInTime[:len(w.pointsInTime)-1] {
		must(t, restore(t, a, timeline.PointInTime{At: m.At}, m.data))
		must(t, restore(t, a, timeline.PointInTime{Time: m.Time.Add(time.Duration(w.rng.IntN(2)) * time.Minute)}, m.data))
	}
	must(t, restore(t, a, timeline.PointInTime{}, w.tip.data))
	for m, want := range map[timeline.PointInTime]string{
		{Time: w.now.Add(time.Second)}: "the nearest recovery point is", {RestorePoint: "none"}: "has no restore point none",
		{At: logfile.Position{Log: w.tip.At.Log, Offset: 150}}: "inside a write",
	} {
		if err := restore(t, a, m, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: %v, want %q", m, err, want)
		}
	}
}

// Each fault of each object gives the right content or an error that names the object, and check finds it.
func TestEachObjectFails(t *testing.T) {
	w := newAuthor(t, testutil.Seed(t), 16*blockSize)
	w.days(1)
	files := w.files("*")
	for i, file := range files {
		sound, _ := os.ReadFile(file)
		other, _ := os.ReadFile(files[(i+1)%len(files)])
		write := func(p []byte) error { return os.WriteFile(file, p, 0o600) }
		flip := func(at int) func() error {
			return func() error { p := bytes.Clone(sound); p[at] ^= 1; return write(p) }
		}
		for name, spoil := range map[string]func() error{
			"signature": flip(0), "header": flip(150), "data": flip(len(sound) - 1), "foreign": func() error { return write(other) },
			"empty": func() error { return write(nil) }, "cut": func() error { return write(sound[:len(sound)-1]) },
			"huge": func() error { return os.Truncate(file, 1<<40) }, "missing": func() error { return os.Remove(file) },
		} {
			id, _, _ := strings.Cut(filepath.Base(file), ".")
			if name == "missing" && id == w.tip.State { // the archive ends earlier then
				continue
			}
			must(t, spoil())
			a := w.open()
			err := restore(t, a, timeline.PointInTime{}, w.tip.data)
			if _, named := errors.AsType[*ObjectError](err); err != nil && (!named || !strings.Contains(err.Error(), id)) {
				t.Errorf("%s, %s: %v", file, name, err)
			}
			if found := faults(t, a); !strings.Contains(found, id) && (name != "missing" || err != nil) {
				t.Errorf("%s, %s: check finds %q", file, name, found)
			}
			must(t, write(sound))
		}
	}
}

func TestPrune(t *testing.T) {
	w := newAuthor(t, testutil.Seed(t), 4*blockSize)
	w.days(14)
	marked, end := w.pointsInTime[4*9+4], w.now
	w.note(Facts{Policy: schema.ArchiveRetention{Keep: testDay, Daily: 5}, Marks: map[string]string{"m": marked.At.String()}})
	prune := func(o Pruning) Pruned {
		result, err := w.open().Prune(t.Context(), o)
		must(t, err)
		for _, file := range w.files("*.notice.*") {
			n, _ := parseName(filepath.Base(file))
			must(t, os.Chtimes(file, n.Time, n.Time))
		}
		if found := faults(t, w.open()); found != "" {
			t.Fatal(found)
		}
		return result
	}
	all, due := len(w.files("*")), prune(Pruning{Now: w.now, AtOnce: true, DryRun: true})
	if jumped := prune(Pruning{Now: w.now.AddDate(5, 0, 0), AtOnce: true, DryRun: true}); jumped != due || len(w.files("*")) != all {
		t.Errorf("with a wrong clock: %+v instead of %+v", jumped, due)
	}
	if other := prune(Pruning{Now: w.now, AtOnce: true, Chains: []string{"b"}}); other != (Pruned{}) {
		t.Errorf("another host prunes %+v", other)
	}
	running := w.open()
	if first := prune(Pruning{Now: w.now}); first != (Pruned{Announced: due.Deleted}) || prune(Pruning{Now: w.now}) != first {
		t.Errorf("the first prune: %+v, want the announcement of %+v", first, due.Deleted)
	}
	must(t, restore(t, running, timeline.PointInTime{At: w.pointsInTime[0].At}, w.pointsInTime[0].data))
	w.now = w.now.Add(noticePeriod)
	if second := prune(Pruning{Now: end}); second != due {
		t.Errorf("the second prune: %+v, want %+v", second, due)
	}
	a := w.open()
	for _, m := range w.pointsInTime {
		age := end.Sub(m.Time)
		wanted := age <= testDay || (age <= 4*testDay && age%testDay == 0) || m.At == marked.At
		if err := restore(t, a, timeline.PointInTime{At: m.At}, m.data); (wanted && err != nil) || (age > 10*testDay && err == nil) {
			t.Errorf("a moment of %v ago: %v", age, err)
		}
	}
	w.now = w.now.AddDate(1, 0, 0)
	prune(Pruning{Now: w.now, AtOnce: true})
	must(t, restore(t, w.open(), timeline.PointInTime{}, w.tip.data))
	must(t, restore(t, w.open(), timeline.PointInTime{RestorePoint: "m"}, marked.data))
}

func TestBackupsExpireOnlyByOrder(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.note(Facts{Policy: schema.ArchiveRetention{Keep: testDay}})
	for range 3 {
		w.now = w.now.Add(10 * testDay)
		w.tip.State, w.tip.Time = w.id(), w.now
		w.image(Backup, pointInTime{})
	}
	for i, keep := range []time.Duration{0, 15 * testDay, time.Second} {
		_, err := w.open().Prune(t.Context(), Pruning{Now: w.now, AtOnce: true, Policy: schema.ArchiveRetention{Keep: keep}})
		if n := len(w.open().Spans()); err != nil || n != 3-i {
			t.Errorf("%v: %d backups, %v", keep, n, err)
		}
	}
}

// Two writers agree up to a fork. After it, a time needs a branch, and the history decides which end is the newest.
func TestTwoWriters(t *testing.T) {
	a, b := newAuthor(t, 1, 4*blockSize), newAuthor(t, 1, 4*blockSize)
	b.root, b.chain = a.root, NewChainName("b", b.key)
	a.days(1)
	b.days(1)
	fork := a.now
	b.tip.At = logfile.Position{Log: logfile.Name{Seq: 2, Host: "b"}}
	a.log(3 * time.Hour)
	b.rng.Int()
	b.log(6 * time.Hour)
	must(t, restore(t, a.open(), timeline.PointInTime{Time: a.pointsInTime[1].Time}, a.pointsInTime[1].data))
	must(t, restore(t, a.open(), timeline.PointInTime{}, b.tip.data))
	a.log(6 * time.Hour)
	for _, m := range []timeline.PointInTime{{Time: fork.Add(2 * time.Hour)}, {}} {
		if err := restore(t, a.open(), m, nil); !strings.Contains(fmt.Sprint(err), "--branch "+b.chain) {
			t.Errorf("%v: %v", m, err)
		}
		if p, err := a.open().Find(t.Context(), m, "b"); err != nil || p.At.Log.Host != "b" {
			t.Errorf("%v on b: %v", m, err)
		}
	}
}

// The policy and the restore points of the new replica apply to the chain of the old one. A damaged notice stops no
// pruning.
func TestAfterMove(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.days(1)
	old, first := w.chain, w.pointsInTime[0]
	w.note(Facts{Policy: schema.ArchiveRetention{Keep: testDay}, Marks: map[string]string{"m": first.At.String()}})
	w.chain = NewChainName("b", w.key)
	w.days(5)
	w.note(Facts{Policy: schema.ArchiveRetention{Keep: 30 * testDay}, Former: []string{old}, Marks: map[string]string{"m": "log-000000009-a,0"}})
	if restore(t, w.open(), timeline.PointInTime{RestorePoint: "m"}, first.data) == nil {
		t.Error("a mark that was set again gives its old moment")
	}
	if result, err := w.open().Prune(t.Context(), Pruning{Now: w.now, AtOnce: true}); err != nil || result != (Pruned{}) {
		t.Errorf("the old policy applies: %+v, %v", result, err)
	}
	w.note(Facts{Policy: schema.ArchiveRetention{Keep: testDay}, Former: []string{old}})
	for _, atOnce := range []bool{false, true} {
		_, err := w.open().Prune(t.Context(), Pruning{Now: w.now, AtOnce: atOnce})
		must(t, err)
		for _, notice := range w.files("*.notice.*") {
			must(t, os.Truncate(notice, 9))
		}
	}
	if a := w.open(); len(a.Chains) != 1 || faults(t, a) != "" {
		t.Errorf("%d chains are left; %s", len(a.Chains), faults(t, a))
	}
}

func TestKeys(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.days(1)
	if found := faults(t, w.open()); !strings.Contains(found, "note.* is missing") {
		t.Errorf("without a note, check finds %q", found)
	}
	w.note(Facts{})
	writer, err := ParseKey([]byte("\ufeff" + strings.ReplaceAll(w.key.WriterText(), "\n", " \r\n")))
	must(t, err)
	w.key = writer
	if faults(t, w.open()) != "" || restore(t, w.open(), timeline.PointInTime{}, nil) != errWriterKey {
		t.Error("the writer key has to check, and must not restore")
	}
	text, _, _ := NewKey()
	w.key, _ = ParseKey([]byte(text))
	if !strings.Contains(w.open().KeyProblem(), "another key") {
		t.Errorf("another key: %q", w.open().KeyProblem())
	}
	for _, bad := range []string{"", "hunter2", text[:len(text)-3], text + text} {
		if _, err := ParseKey([]byte(bad)); err == nil || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%.20q: %v", bad, err)
		}
	}
}

var writeSample = flag.Bool("write-sample", false, "write testdata/format-N")

// The stored samples restore in every later release.
func TestStoredSample(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.days(1)
	w.note(Facts{Marks: map[string]string{"m": w.pointsInTime[1].At.String()}})
	w.groupedImage()
	w.open()
	if *writeSample {
		must(t, os.CopyFS(fmt.Sprint("testdata/format-", groupsVersion), os.DirFS(w.root)))
	}
	for version := firstVersion; version <= groupsVersion; version++ {
		w.root = t.TempDir()
		must(t, os.CopyFS(w.root, os.DirFS(fmt.Sprint("testdata/format-", version))))
		for _, m := range w.pointsInTime {
			must(t, restore(t, w.open(), timeline.PointInTime{Time: m.Time}, m.data))
		}
		must(t, restore(t, w.open(), timeline.PointInTime{RestorePoint: "m"}, w.pointsInTime[1].data))
		must(t, restore(t, w.open(), timeline.PointInTime{}, w.tip.data))
	}
}

// groupedImage stores the tip as a base with one block in each part.
func (w *author) groupedImage() {
	n, dir, h := w.tip.Name, testDir+"/"+w.chain, Header{Layout: volume.Plain(int64(len(w.tip.data))).String()}
	n.Kind, n.Parent = Day, ""
	put := func(u Upload, err error) {
		path := filepath.Join(w.root, u.Name)
		must(w.t, errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, u.Data, 0o600)))
	}
	var parts Tiling
	for block := range slices.Chunk(w.tip.data, blockSize) {
		b := NewBuilder(w.key)
		b.AddBlocks(parts.End(), block)
		put(parts.AddPart(b, dir, n, parts.End()+blockSize, h))
	}
	put(parts.AddIndex(w.key, dir, n))
	w.put(NewBuilder(w.key), n, Header{Parts: parts.Refs})
}

// An outline that is accepted has ascending ranges that end with the last block of its object.
func FuzzOutline(f *testing.F) {
	b := NewBuilder(Key{})
	b.AddBlocks(0, []byte("data"))
	b.AddZeroes(8192, 8192)
	f.Add(b.Outline())
	f.Fuzz(func(t *testing.T, p []byte) {
		end := int64(0)
		for _, r := range (Key{}).parseOutline(p, extent.Range{Len: 1 << 20}) {
			if r.Off < end || r.Len < 0 || r.End() > 1<<20+blockSize {
				t.Fatalf("accepted %+v after %d", r, end)
			}
			end = r.End()
		}
	})
}

// A map that is accepted has only records within the device and the frames.
func FuzzMap(f *testing.F) {
	b := NewBuilder(Key{})
	b.AddBlocks(0, []byte("data"))
	b.AddZeroes(8192, 4096)
	f.Add(b.encodeMap())
	f.Fuzz(func(t *testing.T, p []byte) {
		o := &object{entry: &entry{Name: Name{Kind: Log}}, Header: Header{Blobs: make([]blob, 2)}, layout: volume.Plain(1 << 20)}
		outside := func(r record) bool {
			return r.Off < 0 || r.End() < r.Off || r.End() > 1<<20 || (!r.Zero && r.data+r.Len > frameSize)
		}
		if o.parseMap(p) && slices.ContainsFunc(o.records, outside) {
			t.Fatalf("accepted %+v", o.records)
		}
	})
}
