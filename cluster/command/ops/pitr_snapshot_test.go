package ops

import (
	"log/slog"
	"strings"
	"testing"

	"mars/cluster/command/control"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func TestPointInTimeHintNamesArchive(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	if err := tree.Set(schema.Disk.Of("r", "b").Path, "/dev/x"); err != nil {
		t.Fatal(err)
	}
	s := control.InDaemon("snapshot", tree, control.Env{}, log).For("r")
	for end, archive := range map[string]schema.ArchiveState{
		"shows the recovery window and the restore points": {},
		"marsadm archive list offsite":                     {Target: "/archive", Name: "offsite"},
		"marsadm archive list '/my share'":                 {Target: "/my share"},
	} {
		if err := tree.Set(schema.Archived.Of("r", "b").To(archive)); err != nil {
			t.Fatal(err)
		}
		if hint := pointInTimeHint(s); !strings.HasSuffix(hint, end) {
			t.Errorf("the hint %q does not end with %q", hint, end)
		}
	}
}
