package plan

import "testing"

// leadingTree returns the links that belong to the facts of leading, and further pairs of path and value.
func leadingTree(more ...string) map[string]string {
	return with(map[string]string{"primary": "b", "actual-a/is-primary": "0", "replay-b": "log-000000002-b,0,50",
		"version-000000002-b": version(2, "b", 50, v1)}, more...)
}

// all combines changes of the facts.
func all(changes ...func(*Facts)) func(*Facts) {
	return func(f *Facts) {
		for _, apply := range changes {
			apply(f)
		}
	}
}

func runRows(t *testing.T, rows []row) {
	for _, r := range rows {
		t.Run(r.name, r.run)
	}
}

func inTransition(f *Facts) { f.Busy = "rotate" }
func afterFailure(f *Facts) { f.Holdoff = "rotate of r0: no space" }
func rotationDue(f *Facts)  { f.RotateSize = 1 }

func rewindWaits(f *Facts) {
	f.Withheld = true
	f.Rewind.Wanted = true
	f.Rewind.AwaitsClose = true
}

func TestRewindClosesDevice(t *testing.T) {
	used := func(f *Facts) { f.Rewind.InUse = true }
	runRows(t, []row{
		{"unused", leadingTree(), all(leading, rewindWaits), "close-device"},
		{"in use", leadingTree(), all(leading, rewindWaits, used), "refuse rewind"},
		{"during a transition", leadingTree(), all(leading, rewindWaits, inTransition), ""},
		{"after a failure", leadingTree(), all(leading, rewindWaits, afterFailure), "close-device; say:err-transition"},
		{"before a rotation", leadingTree(), all(leading, rewindWaits, rotationDue), "close-device"},
		{"a refusal delays nothing", leadingTree(), all(leading, rewindWaits, used, rotationDue), "refuse rewind; rotate log-000000003-b"},
	})
}

func TestAttachFuse(t *testing.T) {
	missing := func(f *Facts) { f.FuseMissing = true }
	runRows(t, []row{
		{"ordered", leadingTree(), all(leading, missing, rotationDue), "attach-fuse; rotate log-000000003-b"},
		{"during a transition", leadingTree(), all(leading, missing, inTransition), ""},
		{"after a failure", leadingTree(), all(leading, missing, afterFailure), "attach-fuse; say:err-transition"},
	})
}

func TestDetachFuse(t *testing.T) {
	unwanted := func(f *Facts) { f.FuseUnwanted = true }
	runRows(t, []row{
		{"ordered", leadingTree(), all(leading, unwanted), "detach-fuse"},
		{"during a transition", leadingTree(), all(leading, unwanted, inTransition), ""},
		{"after a failure", leadingTree(), all(leading, unwanted, afterFailure), "say:err-transition"},
		{"before a demotion", leadingTree("primary", "a"), all(leading, unwanted), "detach-fuse"},
		{"before a rewind", leadingTree(), all(leading, unwanted, rewindWaits), "detach-fuse"},
	})
}
