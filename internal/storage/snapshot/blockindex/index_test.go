package blockindex

import (
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"

	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

const (
	dir          = "/index"
	deviceBlocks = 3000
)

// list is a List in memory. It also has the slot of each block; 0: it lacks the block.
type list struct {
	mu      sync.Mutex
	entries []Entry
	slots   [deviceBlocks]uint32
}

func (l *list) Entries(from, to int64) ([]Entry, int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	to = min(to, from+200)
	return slices.Clone(l.entries[from:to]), to, nil
}

// model changes an Index at random, and compares its answers with the lists.
type model struct {
	*Index
	t    *testing.T
	rng  *rand.Rand
	fs   *crashfs.FS
	live []*Delta
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rng: rand.New(rand.NewPCG(seed, 1)), fs: crashfs.New(seed)}
	m.must(m.fs.MkdirAll(dir))
	m.open(m.fs)
	t.Cleanup(func() { m.Close() })
	return m
}

func (m *model) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *model) open(fs *crashfs.FS) {
	if m.Index != nil {
		m.Close()
	}
	m.fs, m.Index = fs, New(Config{FS: fs, Room: func(string, int64) error { return nil }, Log: slog.New(slog.DiscardHandler)})
	for i, p := range m.live {
		m.live[i] = &Delta{ID: p.ID, Tag: p.Tag, Dir: dir, List: p.List, End: p.End}
	}
	m.SetMemoryLimit(8 + m.rng.Int64N(60))
	m.Open([]string{dir}, slices.Clone(m.live))
}

// add adds a delta. It can get the ID of a dropped one.
func (m *model) add() *Delta {
	p := &Delta{ID: 1, Tag: m.rng.Uint64(), Dir: dir, List: new(list)}
	if len(m.live) > 0 {
		p.ID = m.live[len(m.live)-1].ID + 1
	}
	m.live = append(m.live, p)
	m.Add(p)
	return p
}

// grow adds up to n entries, of which few are long.
func (m *model) grow(p *Delta, n int) {
	l := p.List.(*list)
	l.mu.Lock()
	for range n {
		e, length := Entry{First: m.rng.Int64N(deviceBlocks), Slot: m.rng.Uint32() | 1}, int64(1)
		if m.rng.IntN(100) == 0 {
			length = m.rng.Int64N(deviceBlocks)
		}
		for e.End = e.First; e.End < min(e.First+length, deviceBlocks) && l.slots[e.End] == 0; e.End++ {
			l.slots[e.End] = e.Slot
		}
		if e.End > e.First {
			l.entries = append(l.entries, e)
		}
	}
	l.mu.Unlock()
	m.must(m.Extend(p, int64(len(l.entries))))
}

// damage overwrites a part of one of the files.
func (m *model) damage(off uint32, data []byte) {
	if names, _ := m.fs.ReadDir(dir); len(names) > 0 {
		if f, err := m.fs.OpenFile(dir+"/"+names[m.rng.IntN(len(names))].Name(), os.O_RDWR, 0); err == nil {
			size, _ := f.Size()
			f.WriteAt(data, int64(off)%(size+1))
			f.Close()
		}
	}
}

func (m *model) step() {
	switch k := m.rng.IntN(40); {
	case k < 5 || len(m.live) == 0:
		m.grow(m.add(), 50)
	case k < 8:
		i := min(m.rng.IntN(2*len(m.live)), len(m.live)-1)
		m.Drop(m.live[i])
		m.live = slices.Delete(m.live, i, i+1)
	case k == 8:
		m.damage(m.rng.Uint32(), []byte("rot"))
	case k == 9:
		m.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite | crashfs.OpDatasync, After: m.rng.IntN(5), Count: 3, Err: syscall.ENOSPC})
	case k == 13:
		m.CancelMerges()
	case k < 13:
		m.growWithPowerCut()
	default:
		m.grow(m.live[m.rng.IntN(len(m.live))], 1+m.rng.IntN(150))
	}
}

func (m *model) growWithPowerCut() {
	state, calls, rng := m.fs.KillState(), m.rng.IntN(12), rand.New(rand.NewPCG(m.rng.Uint64(), 2))
	m.fs.OnOp(func(c *crashfs.Cut) {
		calls--
		if calls == 0 {
			state = c.Crash(crashfs.Policies[rng.IntN(len(crashfs.Policies))], rng)
		}
	})
	m.grow(m.live[len(m.live)-1], 300)
	m.Close()
	m.open(state)
}

func (m *model) check(deltas Range, at, end int64) {
	visit := func(hit Hit) bool {
		if hit.First != at || hit.End <= at || hit.End > end {
			m.t.Fatalf("%+v does not continue at %d", hit, at)
		}
		for ; at < hit.End; at++ {
			var want Hit
			if i := slices.IndexFunc(m.live, func(p *Delta) bool { return deltas.has(p) && p.List.(*list).slots[at] != 0 }); i >= 0 {
				want.Delta, want.Slot = m.live[i], m.live[i].List.(*list).slots[at]
			}
			if hit.Delta != want.Delta || hit.Slot != want.Slot {
				m.t.Fatalf("block %d of the periods %v: got %+v, want %+v", at, deltas, hit, want)
			}
		}
		return true
	}
	err := m.Lookup(deltas, at, end, visit)
	for ; err == ErrBehind; err = m.Lookup(deltas, at, end, visit) {
		m.must(m.CatchUp(m.t.Context(), deltas))
	}
	m.must(err)
	if at != end {
		m.t.Fatalf("the lookup ends at %d instead of %d", at, end)
	}
}

// Lookups are exact while deltas come, grow and go, through power cuts, failed writes and damaged files.
func TestModel(t *testing.T) {
	seed, rounds := testutil.Seed(t), uint64(12)
	if testutil.Short() {
		rounds = 2
	}
	for round := range rounds {
		m := newModel(t, seed+round)
		for range 500 {
			m.step()
			from, first := m.rng.Uint64N(uint64(len(m.live)+1)), m.rng.Int64N(deviceBlocks)
			m.check(Range{from, from + m.rng.Uint64N(30)}, first, first+m.rng.Int64N(deviceBlocks-first+1))
		}
		for _, p := range m.live {
			m.Drop(p)
		}
		m.Close()
		if left, _ := m.fs.ReadDir(dir); len(left) > 0 {
			t.Errorf("%d files are left without a period", len(left))
		}
	}
}

// While deltas expire as fast as they come, the files stay few, and their space follows the remaining entries.
func TestSteadyState(t *testing.T) {
	m := newModel(t, testutil.Seed(t))
	for i := range 400 {
		m.grow(m.add(), 100)
		if len(m.live) > 60 {
			m.Drop(m.live[0])
			m.live = m.live[1:]
		}
		m.background.Wait()
		pages := 0
		for _, r := range m.runs {
			pages += int(r.root)
		}
		if names, _ := m.fs.ReadDir(dir); len(names) > 4 || pages*pageItems > 2*60*100 {
			t.Fatalf("after %d periods the index has %d files and %d pages", i, len(names), pages)
		}
	}
	m.check(All, 0, deviceBlocks)
}

// FuzzFile overwrites a part of a file, which changes no answer.
func FuzzFile(f *testing.F) {
	for _, off := range []uint32{0, 12, 16, 20, pageSize, pageSize + countAt, 3 * pageSize, 4 * pageSize} {
		f.Add(off, []byte{0xff, 0xff, 0xff, 0xff})
	}
	f.Fuzz(func(t *testing.T, off uint32, data []byte) {
		m := newModel(t, 1)
		m.grow(m.add(), 150)
		m.grow(m.add(), 5)
		m.damage(off, data)
		m.open(m.fs)
		m.check(All, 0, deviceBlocks)
	})
}

// modelMutants are the negative control of TestModel.
var modelMutants = mutants.Group{
	Run:       "^TestModel$",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "a file after a gap counts", In: "blockindex.run.continuesLists", Old: "w.from != w.delta.indexed || ", New: ""},
		{Name: "the tag is ignored", In: "blockindex.run.open", Old: " && p.Tag == le.Uint64(b[8:])", New: ""},
		{Name: "a long entry hides in a page", In: "blockindex.builder.finishPage", Old: "max(bounds.End, it.End)", New: "it.End"},
		{Name: "lookups do not wait", In: "blockindex.Index.lookup", Old: "slices.ContainsFunc(x.behind, deltas.has)", New: "false"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, modelMutants)
}
