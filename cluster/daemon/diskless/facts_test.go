package diskless

import (
	"log/slog"
	"testing"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/forward"
	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/symlinktree"
)

// Another node gets the right to write only while the claim holds. mkfs counts as a user before it opens the device.
func TestFormatKeepsRightToWrite(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	r := &replica.Replica{Node: "a", Res: "r", Tree: tree, Log: log}
	p := New(Config{Replica: r, Route: &forward.Route{WriterLock: forward.NewWriterLock("a", 0, r.Wake)}})
	p.Devices = export.NewDeviceSet(r, p.Layout, func(string) export.Config { return export.Config{} }, nil)
	if err := p.WriterLock.Claim(func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	for _, reserved := range [][]string{nil, {"v"}, nil} {
		f := &plan.Facts{Node: "a", Exported: true}
		f.Service = &plan.ServiceFacts{Reserved: reserved}
		p.Collect(tree.Snapshot(), f)
		unused := f.Remote.Unused
		if want := len(reserved) == 0; unused != want || p.claims.holds != want {
			t.Errorf("with %q reserved: unused is %v, and the claim holds: %v", reserved, unused, p.claims.holds)
		}
	}
}
