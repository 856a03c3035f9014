package scrubsums

import (
	"math/rand/v2"
	"strings"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// A write voids the digest of its chunk until a scrub has a later barrier. Scrubs that never end lose no write.
func TestWritesVoidTheirChunks(t *testing.T) {
	w := newWorld(t)
	w.wantKnown("012345")
	for i := range int64(maxIntervals + 1) {
		w.scan()
		w.write(i * MinChunk)
	}
	w.start()
	w.wantKnown("5")
	barrier := w.scan()
	w.write(testSize - 1)
	if changed := w.conclude(barrier, nil, false); changed != "" {
		t.Errorf("the writes to %s count as corruption", changed)
	}
	w.wantKnown("01234")
	w.logged.Add(extent.Range{Off: MinChunk, Len: 1})
	w.wantKnown("0234")
}

// A single copy finds its corruption in each verify, until one accepts it.
func TestChangeStaysUntilAccepted(t *testing.T) {
	w := newWorld(t)
	w.own[2*MinChunk+7] ^= 4
	for _, accept := range []bool{false, false, true} {
		if changed := w.verify(accept); changed != "2" {
			t.Fatalf("the changed chunks are %q", changed)
		}
	}
	if changed := w.verify(false); changed != "" {
		t.Errorf("the chunks %q are still changed", changed)
	}
}

func TestDisputedAndRemovedChunks(t *testing.T) {
	w := newWorld(t)
	w.write(0)
	w.own[1] ^= 1
	w.own[MinChunk] ^= 1
	w.conclude(w.scan(), extent.Ranges{{Len: 2 * MinChunk}}, true)
	w.wantKnown("12345")
	must(t, w.store.Review(w.scan(), extent.Ranges{{Off: MinChunk, Len: 4096}}, func(r extent.Range) {
		t.Errorf("the removed volume at %v counts as changed", r)
	}))
	w.wantKnown("2345")
}

func TestAnotherKey(t *testing.T) {
	w := newWorld(t)
	w.key++
	if changed := w.verify(false); changed != "" {
		t.Errorf("the chunks %q count as changed", changed)
	}
	w.wantKnown("012345")
}

func TestGrowth(t *testing.T) {
	w := newWorld(t)
	w.own = append(w.own, make([]byte, MinChunk)...)
	w.other = append(w.other, make([]byte, MinChunk)...)
	w.store.WritingUnlogged(oneByte(testSize))
	w.write(testSize)
	w.wantKnown("012345")
	if changed := w.verify(false); changed != "" {
		t.Errorf("the chunks %q count as changed", changed)
	}
	w.wantKnown("0123456")
}

func TestGapsVoidAll(t *testing.T) {
	closed := func(change func(*world)) func(*world) {
		return func(w *world) {
			w.store.Detach(true)
			change(w)
			w.start()
		}
	}
	for name, gap := range map[string]func(*world){
		"another position": closed(func(w *world) { w.at.Offset++ }),
		"another branch":   closed(func(w *world) { w.at.ID++ }),
		"fake-sync":        closed(func(w *world) { w.identity = "other" }),
		"another release":  closed(func(w *world) { w.era++ }),
		"unfinished sync":  closed(func(w *world) { w.unlogged = true }),
		"fsck":             closed(func(w *world) { w.offlineFingerprint.Heads[0]++ }),
		"fsck in an upgrade": closed(func(w *world) {
			w.era++
			w.offlineFingerprint.Heads[0]++
		}),
		"fsck after a crash": func(w *world) {
			w.offlineFingerprint.Heads[0]++
			w.start()
		},
		"emergency mode": func(w *world) { w.store.WritingUnlogged(oneByte(0)) },
		"no space": func(w *world) {
			w.fs.SetCapacity(1)
			for range 100 { // until the file needs another block
				w.write(0)
			}
			w.fs.SetCapacity(1 << 30)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			closed(func(*world) {})(w)
			w.wantKnown("012345")
			before := w.scan()
			gap(w)
			w.conclude(before, nil, true)
			w.wantKnown("")
			w.write(0)
			w.start()
			w.wantKnown("")
			if edited := w.store.Edited(); edited != strings.HasPrefix(name, "fsck") {
				t.Errorf("the disk counts as edited: %v", edited)
			}
			w.verify(false)
			w.wantKnown("012345")
			if w.store.Edited() {
				t.Error("the disk counts as edited after an agreement")
			}
		})
	}
}

// Without a record, nothing would reveal an fsck of the closed disk. So the digests of others must not revert one.
func TestClosedWithoutRecord(t *testing.T) {
	w := newWorld(t)
	w.judges = true
	w.store.WritingUnlogged(oneByte(0))
	w.start()
	w.conclude(w.scan(), extent.Ranges{{Len: 1}}, false)
	w.start()
	if !w.store.Edited() {
		t.Error("the disk does not count as edited while the copies differ")
	}
	w.verify(false)
	if w.store.Edited() {
		t.Error("the disk counts as edited after an agreement")
	}
}

// No power cut gives a wrong digest, or costs that of a chunk that is never written.
func TestPowerCuts(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	w := newWorld(t)
	for i := range 300 {
		w.fs.CutAt(w.fs.Ops() + 1 + r.Uint64N(60))
		for !w.fs.Frozen() {
			w.write(MinChunk + r.Int64N(testSize-MinChunk))
			if r.IntN(4) == 0 && w.verify(false) != "" {
				t.Fatal("a write counts as corruption")
			}
		}
		w.fs = w.fs.Crash(crashfs.Policies[i%len(crashfs.Policies)], r)
		w.start()
		if !strings.HasPrefix(w.known(), "0") {
			t.Fatalf("power cut %d has cost the digests", i)
		}
	}
}

// After a power cut at any step of a scrub, the digests also outlast further scrubs that never end.
func TestPowerCutInVerify(t *testing.T) {
	for step, wasCut := uint64(1), true; wasCut; step++ {
		w := newWorld(t)
		w.fs.CutAt(w.fs.Ops() + step)
		w.verify(false)
		wasCut = w.fs.Frozen()
		w.fs = w.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(step, 0)))
		w.start()
		for range maxIntervals {
			w.scan()
		}
		w.wantKnown("012345")
	}
}

func TestFlippedBitsGiveNoWrongDigest(t *testing.T) {
	w := newWorld(t)
	w.write(0)
	w.write(MinChunk)
	sound := w.fs
	for _, path := range []string{w.store.cfg.Record, w.store.cfg.Remembered} {
		file, err := sound.ReadFile(path)
		must(t, err)
		for i := range file {
			w.fs = sound.KillState()
			file[i] ^= 1 << (i % 8)
			must(t, vfs.WriteFile(w.fs, path, file, true))
			file[i] ^= 1 << (i % 8)
			w.start()
			w.wantKnown("")
		}
	}
}

func TestRecordStaysSmall(t *testing.T) {
	w := newWorld(t)
	w.write(MinChunk)
	for range 500 {
		w.write(0)
	}
	if file, err := w.fs.ReadFile(w.store.cfg.Record); err != nil || len(file) > 2*minAppended {
		t.Errorf("the record has %d bytes: %v", len(file), err)
	}
	w.start()
	w.wantKnown("2345")
}

var storeMutants = mutants.Group{
	Run: "^Test(Check|Overruled|Write|Times|OwnWrites|Record|Signs|Change|Disputed|Gaps|Closed|PowerCut)",
	Mutants: []mutants.Mutant{
		{Name: "the record is not synced",
			In: "scrubsums.record.appendToFile", Old: "vfs.File.Datasync", New: "func(vfs.File) error { return nil }"},
		{Name: "a dropped mark loses writes",
			In: "scrubsums.record.begin", Old: "r.intervals[0].written.addSet(r.intervals[1].written)", New: ""},
		{Name: "the position does not count",
			In: "scrubsums.Store.findGap", Old: "!slices.Contains(stored.Ends[:], end.String())",
			New: `slices.Contains(stored.Ends[:], "")`},
		{Name: "writeback is an edit", In: "scrubsums.Store.expectWrites", Old: "l.record.Images = new(imageFingerprint)", New: ""},
		{Name: "a difference is remembered", In: "scrubsums.Store.Adopt", Old: " && !disputed.Overlaps(chunk)", New: ""},
		{Name: "a sync is not corrected", In: "scrubsums.checked.ReadAt", Old: "copy(part, right[common.Off-d.Off:])", New: ""},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, storeMutants)
}
