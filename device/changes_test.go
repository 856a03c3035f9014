package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"testing"

	"mars/device/nbd"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// forkedPair returns a primary and a replica that share log 1 up to fork. Since then each has written for itself: the
// replica on in log 1, the primary in log 2 and to other places.
func forkedPair(t *testing.T) (primary, replica *world, fork logfile.Position) {
	t.Helper()
	const size = 48 << 20
	base := make([]byte, size)
	fill(rand.New(rand.NewPCG(5, 5)), base)
	primary = newWorld(t, 5, size, base, nil)
	replica = newWorld(t, 5, size, base, nil)
	for _, w := range []*world{primary, replica} {
		w.primary()
	}
	put := func(w *world, off int64, b byte) {
		must(t, w.e.Submit([]nbd.Op{{Off: off, Len: 4096, Data: bytes.Repeat([]byte{b}, 4096)}}))
	}
	for _, w := range []*world{primary, replica} {
		put(w, 9<<20, 1)
		must(t, w.flush())
	}
	fork = replica.e.Status().IngestEnd
	must(t, primary.e.Rotate(name(2, "a")))
	put(primary, 30<<20, 2)
	put(primary, 30<<20+4096, 2)
	must(t, primary.e.Submit([]nbd.Op{{Kind: nbd.OpTrim, Off: 47 << 20, Len: 128 << 10}}))
	put(replica, 100, 3)
	put(replica, 20<<20, 3)
	for _, w := range []*world{primary, replica} {
		must(t, w.flush())
	}
	return primary, replica, fork
}

// TestIncrementalSync: comparing only what both sides have written since the fork makes the disks equal, and reads
// little more than that. Negative controls: with the changes of only one side the disks stay different.
func TestIncrementalSync(t *testing.T) {
	testutil.Long(t)
	for _, c := range []struct {
		name          string
		mine, theirs  bool
		equal, direct bool
	}{
		{"both", true, true, true, false},
		{"emergency mode", true, true, true, true},
		{"control: only the replica's", true, false, false, false},
		{"control: only the primary's", false, true, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, r, fork := forkedPair(t)
			size := p.e.Size()
			ctx := context.Background()
			parts := []LogPart{{Name: name(2, "a"), To: -1}}
			if c.direct {
				must(t, p.e.StartBypass(ctx, name(gapSeq, "a"), func() error { return nil }))
				must(t, p.e.Submit([]nbd.Op{{Off: 40 << 20, Len: 512, Data: bytes.Repeat([]byte{9}, 512)}}))
				if err := p.e.Changes(ctx, NewDirtyBitmap(size, 0), parts); !errors.Is(err, ErrDirect) {
					t.Errorf("Changes in emergency mode: %v, want ErrDirect", err)
				}
				must(t, p.e.StartLogging(name(gapSeq, "a")))
				parts = append([]LogPart{{Name: name(gapSeq, "a"), To: -1, Hole: 1}}, parts...)
			}
			only := NewDirtyBitmap(size, 0)
			if c.mine {
				must(t, ScanChanges(ctx, r.chain, nil, only, []LogPart{{Name: fork.Log, From: fork.Offset, To: -1}}))
			}
			if c.theirs {
				must(t, p.e.Changes(ctx, only, parts))
			}
			s := &engineSource{e: p.e}
			// The replica becomes the target with a new engine, because the old one has written its own branch.
			target := newWorld(t, 5, size, r.content(), func(c *EngineConfig) { c.Host = "b" })
			end, err := target.e.FullSync(ctx, asked(s), only, 0, size, func(SyncProgress) {})
			must(t, err)
			if end != p.e.Status().IngestEnd {
				t.Errorf("the sync ends at %v, want the end of the source's log, %v", end, p.e.Status().IngestEnd)
			}
			if equal := diff(target.diskContent(), p.content()) == nil; equal != c.equal {
				t.Errorf("disks are equal: %v, want %v", equal, c.equal)
			}
			if n := s.digested.Load() + s.read.Load(); n > only.Bytes()*4 || (c.equal && n == 0) {
				t.Errorf("%d bytes of the source were read, but only %d are marked as changed", n, only.Bytes())
			}
		})
	}
}

// An incremental resync without any changed range still returns the position of the source.
func TestIncrementalSyncWithoutChanges(t *testing.T) {
	p, r, _ := forkedPair(t)
	target := newWorld(t, 5, p.e.Size(), r.content(), func(c *EngineConfig) { c.Host = "b" })
	var done int64
	end, err := target.e.FullSync(context.Background(), asked(&engineSource{e: p.e}), NewDirtyBitmap(p.e.Size(), 0), 0, p.e.Size(), func(p SyncProgress) { done = p.Done })
	must(t, err)
	if end != p.e.Status().IngestEnd || done != p.e.Size() {
		t.Errorf("end %v, done %d, want the end of the source's log and the whole size", end, done)
	}
}

// ScanChanges and Changes return ErrChangesUnknown where the logs do not cover the whole history.
func TestChangesUnknown(t *testing.T) {
	p, r, fork := forkedPair(t)
	ctx, m := context.Background(), NewDirtyBitmap(p.e.Size(), 0)
	for _, c := range []struct {
		name string
		err  error
	}{
		{"log is missing", ScanChanges(ctx, r.chain, nil, m, []LogPart{{Name: name(5, "x"), To: -1}})},
		{"log is short", ScanChanges(ctx, r.chain, nil, m, []LogPart{{Name: fork.Log, To: 1 << 40}})},
		{"not a record", ScanChanges(ctx, r.chain, nil, m, []LogPart{{Name: fork.Log, From: 7, To: fork.Offset}})},
		{"shorter than the disk's dirty zone", ScanChanges(ctx, r.chain, nil, m, []LogPart{{Name: fork.Log, From: fork.Offset, To: -1, AtLeast: 1 << 40}})},
		{"nothing there, but a dirty zone", ScanChanges(ctx, r.chain, nil, m, []LogPart{{Name: fork.Log, From: 1 << 40, To: -1, AtLeast: 1<<40 + 1}})},
		{"hole", ScanChanges(ctx, r.chain, nil, m, []LogPart{{Name: fork.Log, To: -1, Hole: 1}})},
		{"log is missing on the primary", p.e.Changes(ctx, m, []LogPart{{Name: name(7, "a"), To: -1}})},
	} {
		if !errors.Is(c.err, ErrChangesUnknown) {
			t.Errorf("%s: %v, want ErrChangesUnknown", c.name, c.err)
		}
	}
	if err := ScanChanges(ctx, r.chain, nil, m, []LogPart{{Name: name(5, "x"), From: 7, To: 7}}); err != nil {
		t.Errorf("an empty part of a missing log: %v, want no error", err)
	}
}

// A torn record in the log that is being written means damage, not an unfinished write. Taking it for the end of the
// log would leave out the changes after it.
func TestDamageInCurrentLog(t *testing.T) {
	p, _, _ := forkedPair(t)
	present := name(2, "a")
	parts := []LogPart{{Name: present, To: -1}}
	m := NewDirtyBitmap(p.e.Size(), 0)
	must(t, p.e.Changes(context.Background(), m, parts))
	if m.Bytes() == 0 {
		t.Error("the current log marks no changes")
	}
	f, err := p.fs.OpenFile(logDir+"/"+present.String(), os.O_RDWR, 0)
	must(t, err)
	size, err := f.Size()
	must(t, err)
	_, err = f.WriteAt(make([]byte, size-100), 100)
	must(t, errors.Join(err, f.Close()))
	wantErr(t, p.e.Changes(context.Background(), m, parts), ErrChangesUnknown, "intact up to 0")
}

// An incremental resync is correct while the source is being written.
func TestSyncRaceIncremental(t *testing.T) {
	p, r, fork := forkedPair(t)
	ctx, only := context.Background(), NewDirtyBitmap(p.e.Size(), 0)
	must(t, ScanChanges(ctx, r.chain, nil, only, []LogPart{{Name: fork.Log, From: fork.Offset, To: -1}}))
	must(t, p.e.Changes(ctx, only, []LogPart{{Name: name(2, "a"), To: -1}}))
	target := newWorld(t, 5, p.e.Size(), r.content(), func(c *EngineConfig) { c.Host = "b" })
	s := &engineSource{e: p.e}
	s.hook = func(off int64) { // these writes are in log 3, which the replica replays after the sync
		must(t, p.e.Submit([]nbd.Op{{Off: off, Len: 512, Data: bytes.Repeat([]byte{7}, 512)}}))
		must(t, p.e.Submit([]nbd.Op{{Off: 45 << 20, Len: 512, Data: bytes.Repeat([]byte{8}, 512)}}))
	}
	must(t, p.e.Rotate(name(3, "a")))
	end, err := target.e.FullSync(ctx, asked(s), only, 0, p.e.Size(), func(SyncProgress) {})
	must(t, err)
	model := target.diskContent()
	must(t, p.flush())
	must(t, p.e.reader.Logs.Scan(ctx, name(3, "a"), 0, p.e.Status().IngestEnd.Offset, p.size, func(rec *logfile.Record) error {
		copy(model[rec.Pos:], rec.Data)
		return nil
	}))
	must(t, diff(model, p.content()))
	if end.Log != name(3, "a") || end.Offset == 0 {
		t.Errorf("the sync ends at %v, want a position in log 3 after its start", end)
	}
}
