package plan

import (
	"testing"

	"mars/internal/format/volume"
	"mars/symlinktree"
)

func TestPreResyncSnapshot(t *testing.T) {
	type kept = PreResyncFacts
	has := func(facts kept) func(*Facts) {
		return func(f *Facts) {
			facts.DiskOpen = f.Mode != ModeDetached
			f.PreResync = &facts
		}
	}
	consistent := has(kept{Ordered: true, Superseded: true})
	restorable := has(kept{Ordered: true, Exists: true})
	syncs := func(f *Facts) { f.Syncing = "a" }
	failed := func(step string) func(*Facts) {
		return func(f *Facts) {
			f.Holdoff = step + " of r0: I/O error"
			f.Step.Failed = step
		}
	}
	keep := map[string]string{"todo-b/kept-state": "keep", "todo-b/attach": "0"}
	invalid := map[string]string{"syncstatus-b": "1024"}
	restore := with(invalid, "todo-b/kept-state", "restore")
	// snapshot writes a path with ../ first, so this order is older than the switch.
	overruled := map[string]string{"../resource-r0/todo-b/kept-state": "keep"}
	runRows(t, []row{
		// marsadm invalidate
		{"the switch is still on", with(keep, "todo-b/attach", "1"), consistent, ""},
		{"the disk closes", keep, consistent, "stop-fetch; detach"},
		{"keep", keep, all(detached, consistent), "keep-state"},
		{"keep during a sync", keep, all(detached, restorable), "keep-state"},
		{"nothing to keep", keep, all(detached, has(kept{Ordered: true})), "drop order of kept state"},
		{"a later up", overruled, consistent, "drop order of kept state"},

		// The steps of a failover to the pre-resync snapshot.
		{"the sync ends", restore, all(syncs, restorable), "stop-sync; stop-fetch; detach"},
		{"restore", restore, all(detached, restorable), "restore-state"},
		{"restored", nil, all(detached, has(kept{Exists: true, Superseded: true})), "attach"},
		{"primary", map[string]string{"primary": "b", "todo-b/accept-loss": "log-000000001-a,100"},
			all(idle, has(kept{Superseded: true})), "start logging log-000000002-b"},

		{"another step has failed", restore, all(syncs, restorable, failed("rotate")), "stop-sync; stop-fetch; detach; say:err-transition"},
		{"detach has failed", restore, all(syncs, restorable, failed("detach")), "say:err-transition"},
		{"during a transition", restore, all(detached, restorable, inTransition), ""},
		{"marsd stops", restore, all(detached, restorable, func(f *Facts) { f.Closing = true }), ""},
		{"protected past", restore, all(detached, restorable, func(f *Facts) { f.Protected = true }), "drop order of kept state; attach"},
		{"the state is lost", restore, all(detached, has(kept{Ordered: true})), "drop order of kept state; attach"},
		{"unfinished restore", invalid, all(detached, has(kept{Unfinished: true, Exists: true})), "restore-state"},
		{"that was tried", invalid, all(detached, has(kept{Exists: true})), "attach"},
	})
}

func TestPreResyncSnapshotEnds(t *testing.T) {
	type review = PreResyncReviewFacts
	has := func(facts review) func(*Facts) {
		return func(f *Facts) {
			facts.DiskOpen = f.Mode != ModeDetached
			f.PreResyncReview = &facts
		}
	}
	parse := func(text string) volume.Layout {
		l, err := volume.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	// syncs describes a replica that has only the disk of its first volume.
	syncs := func(kept, now string) func(*Facts) {
		return has(review{HasSnapshot: true, Exists: true, Size: parse(kept).Size(), PreResyncLayout: parse(kept), Layout: parse(now),
			Disks: map[string]int64{volume.First: 4096}})
	}
	consistent := has(review{HasSnapshot: true, Superseded: true})
	const (
		two    = "volumes=:4096+wal:4096"
		noDisk = "the disk of a volume was missing during the sync"
	)
	runRows(t, []row{
		{"the sync runs", nil, syncs("4096", "4096"), ""},
		{"consistent again", nil, consistent, "release kept state snapshot=true note=true"},
		{"just kept", nil, all(detached, consistent), "attach"},
		{"just restored", nil, has(review{HasSnapshot: true, Superseded: true, JustRestored: true}), "release kept state snapshot=true note=false"},
		{"its note stays", nil, has(review{Superseded: true, JustRestored: true}), ""},
		{"former member", map[string]string{"data-b": symlinktree.Deleted}, all(detached, consistent), "release kept state snapshot=false note=true"},

		{"volume removed", nil, syncs(two, "volumes=:4096+-:4096"), "end kept state: the volumes have changed"},
		{"volume added", nil, syncs("4096", two), ""},
		{"grown", nil, syncs("2048", "4096"), "end kept state: the device has grown by content that only the primary had"},
		{"grown by zeroes", map[string]string{"grown-by-zeroes": "2048,4096"}, syncs("2048", "4096"), ""},
		{"missing disk", nil, syncs(two, two), "end all snapshots: " + noDisk},
		{"missing disk with retention", nil, all(syncs(two, two), func(f *Facts) { f.PreResyncReview.RetainsRecoveryWindow = true }),
			"end kept state: " + noDisk},
	})
}
