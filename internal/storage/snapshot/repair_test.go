package snapshot

import (
	"iter"
	"slices"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/testkit/testutil"
)

// A damaged block is lacking until a member offers the content that has its checksum. Then it stays healed.
func TestDamagedBlockIsRepaired(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	w.overwrite(0, 2)
	snap, want := w.take(Spec{Name: "a"})
	w.overwrite(0, 2)
	w.take(Spec{Name: "b"})
	w.take(Spec{Name: "c"})
	versions := Versions(w.Store, w.at, blockSize)
	if len(versions) != 2 {
		t.Fatalf("the block has %d versions, want 2", len(versions))
	}
	wantLacking := func(want extent.Ranges) {
		t.Helper()
		if got, err := Lacking(t.Context(), snap); err != nil || !slices.Equal(got, want) {
			t.Fatalf("the snapshot lacks %v, %v; want %v", got, err, want)
		}
	}
	offered := versions[:1]
	w.cfg.Spare = func(logrecord.Position, int64) iter.Seq[[]byte] { return slices.Values(offered) }
	w.flipBit(snap.own.path, snap.own.slotOffset(slotFirst+1)+77, 0)
	if _, err := readAll(snap); !IsBlockError(err) {
		t.Fatalf("with another version the read gives %v", err)
	}
	wantLacking(extent.Ranges{{Off: blockSize, Len: blockSize}})
	offered = versions
	must(t, hasContent(snap, want))
	offered = nil
	must(t, hasContent(snap, want))
	wantLacking(nil)
}

func TestOnlyUnhealedDamageIsReported(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	w.overwrite(0, 2)
	snap, want := w.take(Spec{Name: "a"})
	w.overwrite(0, 2)
	window := RecoveryWindowOf(w.Store)
	must(t, window.SetPolicy(timeline.Policy{Keep: time.Hour}))
	offered := Versions(w.Store, w.at, blockSize)
	w.cfg.Spare = func(logrecord.Position, int64) iter.Seq[[]byte] { return slices.Values(offered) }
	damage := func() { w.flipBit(snap.own.path, snap.own.slotOffset(slotFirst+1)+77, 0) }

	damage()
	must(t, hasContent(snap, want))
	if loss := window.Timeline().Loss; loss.Cause != "" {
		t.Errorf("a healed block is reported: %+v", loss)
	}

	offered = nil
	damage()
	_, err := readAll(snap)
	if loss := window.Timeline().Loss; loss.Cause != string(ByFileError) {
		t.Errorf("the read gives %v, and the report is %+v", err, loss)
	}
}
