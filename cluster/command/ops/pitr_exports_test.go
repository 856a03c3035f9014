package ops

import (
	"testing"

	"mars/cluster/status"
	"mars/internal/testkit/mutants"
)

// A command that has closed the disk waits for each socket and device that a snapshot had, and for nothing else.
func TestFirstUnexported(t *testing.T) {
	withVolume := func(device string) []status.SnapshotVolumeReport {
		return []status.SnapshotVolumeReport{{Name: "wal", Device: device}}
	}
	before := []status.SnapshotReport{{Name: "old", Socket: "s", Device: "d", Volumes: withVolume("w")}, {Name: "plain", Socket: "s"}}
	for name, tc := range map[string]struct {
		now  status.SnapshotReport
		want string
	}{
		"all is back":            {before[0], ""},
		"it never had a device":  {before[1], ""},
		"its socket is missing":  {status.SnapshotReport{Name: "plain"}, "plain"},
		"its device is missing":  {status.SnapshotReport{Name: "old", Socket: "s", Volumes: withVolume("w")}, "old"},
		"a volume lacks one":     {status.SnapshotReport{Name: "old", Socket: "s", Device: "d", Volumes: withVolume("")}, "old"},
		"it has ended":           {status.SnapshotReport{Name: "old", EndCause: "space"}, ""},
		"marsd cannot export it": {status.SnapshotReport{Name: "old", Problem: "no loop device"}, ""},
		"it is new":              {status.SnapshotReport{Name: "new"}, ""},
	} {
		if got := firstUnexported(before, []status.SnapshotReport{tc.now}); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestExportMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{
		Run: "TestFirstUnexported$",
		Mutants: []mutants.Mutant{
			{Name: "a socket stands for a block device", In: "ops.firstUnexported", Old: "devices(x) < devices(before[i])", New: "devices(x) < 0"},
		},
	})
}
