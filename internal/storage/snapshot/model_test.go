package snapshot

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// expected is what a snapshot must contain.
type expected struct {
	images  [][]byte // the newest content first, then the contents since the last flush
	pending bool     // it is being taken or deleted, and may be missing after a crash
}

// model runs random operations on a world, and knows what each snapshot must contain.
type model struct {
	*world
	taken int

	mu    sync.Mutex // crash states are also derived while a merge runs
	snaps map[string]expected
	end   logrecord.Position
}

func (m *model) expect(name string, x *expected) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.snaps = maps.Clone(m.snaps)
	if x == nil {
		delete(m.snaps, name)
	} else {
		m.snaps[name] = *x
	}
}

// drawRange returns a range of sectors from an offset on. Most are short, and lie near the border of a region.
func (m *model) drawRange(from, size int64) (off, length int64) {
	if m.rng.IntN(8) == 0 {
		off = max(from, regionSize*m.rng.Int64N(2))
		return off, min(size-off, regionSize+512*m.rng.Int64N(20))
	}
	off = min(size, max(from, regionSize*m.rng.Int64N(3)+512*(m.rng.Int64N(120)-40)))
	return off, min(size-off, 512*(1+m.rng.Int64N(30)))
}

func (m *model) step() {
	names := slices.Sorted(maps.Keys(m.snaps))
	SetIndexMemory(m.Store, 4)
	switch k := m.rng.IntN(20); {
	case (k < 3 && len(names) < 4) || len(names) == 0:
		m.taken++
		m.format = min(tableFormat+m.rng.IntN(4), listFormat) // upgrades and transfers mix the formats
		name := fmt.Sprint("s", m.taken)
		m.expect(name, &expected{[][]byte{m.disk.content()}, true})
		_, content := m.take(Spec{Name: name, Writable: m.rng.IntN(2) == 0})
		m.expect(name, &expected{images: [][]byte{content}})
	case k < 5:
		name := names[m.rng.IntN(len(names))]
		m.expect(name, &expected{m.snaps[name].images, true})
		must(m.t, m.Delete(name))
		m.expect(name, nil)
	case k < 10:
		m.writeTo(names[m.rng.IntN(len(names))])
	case k == 10:
		m.disk.set(append(bytes.Clone(m.disk.content()), make([]byte, 512*m.rng.IntN(20))...))
	case k == 11:
		m.reopen()
	default:
		var writes []write
		for from := int64(0); len(writes) < 4; {
			off, length := m.drawRange(from, m.size())
			data := make([]byte, length)
			if length < regionSize && m.rng.IntN(4) > 0 {
				data = m.random(length)
			}
			writes, from = append(writes, write{off, data}), off+length
		}
		next := logrecord.Position{Log: m.at.Log, Offset: m.at.Offset + 1}
		must(m.t, m.Move(exactly(next), func() error {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.end = next
			return nil
		}))
		must(m.t, m.cycle(writes...))
	}
}

// writeTo changes a snapshot if it is writable, and sometimes flushes it.
func (m *model) writeTo(name string) {
	snap := m.Get(name)
	if !snap.Info().Writable {
		return
	}
	off, length := m.drawRange(0, snap.Size())
	image, data := bytes.Clone(m.snaps[name].images[0]), make([]byte, length)
	zero := length >= regionSize || m.rng.IntN(3) == 0
	if !zero {
		data = m.random(length)
	}
	copy(image[off:], data)
	m.expect(name, &expected{images: append([][]byte{image}, m.snaps[name].images...)})
	if zero {
		must(m.t, snap.Zero(off, length))
	} else {
		must(m.t, snap.WriteAt(data, off))
	}
	if m.rng.IntN(2) == 0 {
		must(m.t, snap.Flush())
		m.expect(name, &expected{images: [][]byte{image}})
	}
}

// check compares content, holes and changed ranges of all snapshots with the model.
func (m *model) check() {
	for name, x := range m.snaps {
		snap, want := m.Get(name), x.images[0]
		must(m.t, hasContent(snap, want))
		off, length := m.drawRange(0, snap.Size())
		p := make([]byte, length)
		must(m.t, snap.ReadAt(p, off))
		if !bytes.Equal(p, want[off:off+length]) {
			m.t.Fatalf("snapshot %s has wrong data in %d+%d", name, off, length)
		}
		for at := off; at < snap.Size(); {
			n, zero, err := snap.Extent(at, snap.Size())
			must(m.t, err)
			if n <= 0 || (zero && !allZero(want[at:at+n])) {
				m.t.Fatalf("snapshot %s: extent %d+%d is empty, or called zero and has data", name, at, n)
			}
			at += n
		}
		if !snap.Info().Writable {
			restored := bytes.Clone(m.disk.content()[:len(want)])
			must(m.t, Changes(m.t.Context(), snap, func(off, n int64) error { copy(restored[off:], want[off:off+n]); return nil }))
			if !bytes.Equal(restored, want) {
				m.t.Fatalf("snapshot %s differs from the disk outside of its changes", name)
			}
		}
		for _, older := range snap.Older() {
			before := m.snaps[older.Info().Name].images[0]
			for at := off; at < snap.Size(); {
				n, changed, err := snap.ChangedSince(older, at, snap.Size())
				must(m.t, err)
				if n <= 0 || (!changed && !bytes.Equal(before[at:at+n], want[at:at+n])) {
					m.t.Fatalf("snapshot %s: range %d+%d is empty, or called unchanged since %s and differs", name, at, n, older.Info().Name)
				}
				at += n
			}
		}
	}
}

// crash is what a power cut has left, and what was promised then.
type crash struct {
	what  string
	fs    *crashfs.FS
	disk  []byte
	end   logrecord.Position
	snaps map[string]expected
}

// check opens the state, overwrites the start of each region, and reads all snapshots.
func (c crash) check(t *testing.T, rng *rand.Rand) {
	w := &world{t: t, rng: rng, fs: c.fs, disk: &memDisk{data: c.disk}, at: c.end}
	w.open()
	defer func() { w.Close() }()
	must(t, w.cycle(write{0, w.random(8 * blockSize)}, write{regionSize, w.random(8 * blockSize)}))
	if rng.IntN(2) == 0 { // what a killed process has left must survive a later power cut
		fs := w.fs.Crash(crashfs.LoseAll, rng)
		w.Close()
		w.fs = fs
		w.open()
	}
	for name, x := range c.snaps {
		if snap := w.Get(name); snap != nil || !x.pending {
			if err := hasContent(snap, x.images...); err != nil {
				t.Fatalf("%s: %s: %v", c.what, name, err)
			}
		}
	}
	for _, info := range w.List() {
		if _, ok := c.snaps[info.Name]; !ok {
			t.Fatalf("%s: deleted snapshot %s is back", c.what, info.Name)
		}
	}
}

// TestModel takes, writes, deletes and merges snapshots at random, and cuts the power or kills the process meanwhile.
func TestModel(t *testing.T) {
	seed, rounds, steps := testutil.Seed(t), uint64(12), 80
	if testutil.Short() {
		rounds, steps = 1, 20
	}
	for round := range rounds {
		m := &model{world: newWorld(t, seed+round), snaps: map[string]expected{}}
		m.end = m.at
		var crashes []crash
		cuts := rand.New(rand.NewPCG(seed, round))
		m.fs.OnOp(func(c *crashfs.Cut) {
			if cuts.IntN(3) != 0 {
				return
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			state := crash{fmt.Sprintf("round %d, kill before %v %s", round, c.Op.Kind, c.Op.Path), c.KillState(), m.disk.content(), m.end, m.snaps}
			if k := cuts.IntN(len(crashfs.Policies) + 2); k < len(crashfs.Policies) {
				state.what, state.fs = fmt.Sprintf("%s, and power cut %v", state.what, crashfs.Policies[k]), c.Crash(crashfs.Policies[k], cuts)
			}
			crashes = append(crashes, state)
		})
		for range steps {
			m.step()
			m.check()
			m.mu.Lock()
			todo := crashes
			crashes = nil
			m.mu.Unlock()
			for _, c := range todo {
				c.check(t, m.rng)
			}
		}
		m.fs.OnOp(nil)
		m.awaitMerge()
		m.check()
		if len(m.deltas) != len(m.snaps) {
			t.Fatalf("%d periods for %d snapshots after the merge", len(m.deltas), len(m.snaps))
		}
		for name := range m.snaps {
			must(t, m.Delete(name))
		}
		must(t, m.Close()) // waits for merges of the index
		if left := m.files(); len(left) > 0 {
			t.Fatalf("files without a snapshot: %v", left)
		}
	}
}

// modelMutants are the negative control of TestModel.
var modelMutants = mutants.Group{
	Run:       "^TestModel$",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "old data is saved twice",
			In: "snapshot.saver.saveUnsaved", Old: "has == absent && part.n > 0", New: "has <= withData && part.n > 0"},
		{Name: "the map comes before its data",
			In: "snapshot.table.prepare", Old: "\t}\n\treturn f.file.Datasync()", New: "\t}\n\treturn nil"},
		{Name: "the header comes before its data",
			In: "snapshot.entryList.seal", Old: "err := file.Datasync(); err", New: "err := error(nil); err"},
		{Name: "entries are not durable", In: "snapshot.entryList.seal", Old: "\treturn file.Datasync()", New: "\treturn nil"},
		{Name: "a table hides older lists", In: "snapshot.Store.chainOf", Old: "if t.followsList {", New: "if false {"},
		{Name: "a merge overwrites older content",
			In: "snapshot.merger.copy", Old: "to.file.blockMap(), from.file.blockMap()", New: "from.file.blockMap(), to.file.blockMap()"},
		{Name: "scratch space is not a change", In: "snapshot.Snapshot.ChangedSince", Old: "older.over(between)", New: "between"},
	},
}
