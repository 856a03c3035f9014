package desiredops

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/internal/command/ops/archiveops"
	"mars/cluster/internal/model/desired"
)

func TestLatestDirectory(t *testing.T) {
	between := func(from, to int64) archiveops.Stored {
		return archiveops.Stored{Dir: "other", Oldest: time.Unix(from, 0), Newest: time.Unix(to, 0)}
	}
	first := between(10, 20)
	first.Dir = "first"
	for name, tt := range map[string]struct {
		other archiveops.Stored
		want  string // empty: a person has to choose
	}{
		"a restored cluster":  {between(21, 30), "other"},
		"... without moments": {archiveops.Stored{Dir: "other"}, "first"},
		"... not readable":    {archiveops.Stored{Dir: "other", Err: io.EOF}, ""},
		"a rehearsal":         {between(15, 30), ""},
	} {
		if got := latest([]archiveops.Stored{first, tt.other}); (got.Err != nil) != (tt.want == "") || (got.Err == nil && got.Dir != tt.want) {
			t.Errorf("%s: %s, %v", name, got.Dir, got.Err)
		}
	}
}

func TestEachKeyIsSet(t *testing.T) {
	for _, k := range desired.Keys {
		if !isOfDisks(k) && !k.IsOfService() && !slices.Contains(order(desired.Spec{}, desired.Spec{}), k) {
			t.Errorf("configure leaves out %s", k.Name)
		}
	}
}

// The stored settings lack an archive that was typed on a member.
func TestRestoreNamesEndedArchive(t *testing.T) {
	for settings, want := range map[string]bool{`{"archive":"off"}`: true, `{"archive":"t","archive.keep":"7d"}`: false} {
		said := new(transcript)
		s, _ := halfCreated(t, said)
		s.DryRun = true
		stored := archiveops.Stored{Resource: "r", Settings: []byte(`{"version":1,"settings":` + settings + "}")}
		err := newWorker(s).restore(t.Context(), archiveops.Source{}, stored, nil)
		if err != nil || strings.Contains(said.text, "set-archive-wish") != want {
			t.Errorf("%s: %v, after\n%s", settings, err, said.text)
		}
	}
}

// An apply before the restore has made an empty resource, which was deleted again. The data is in the older directory.
func TestRestoreNamesOlderDirectory(t *testing.T) {
	said := new(transcript)
	s, _ := halfCreated(t, said)
	due := newWorker(s).choose([]archiveops.Stored{
		{Resource: "db", Dir: "db.old", Oldest: time.Unix(1, 0), Newest: time.Unix(2, 0)},
		{Resource: "db", Dir: "db.new", Oldest: time.Unix(3, 0), Newest: time.Unix(4, 0), Deleted: true},
	}, false)
	if len(due) > 0 || !strings.Contains(said.text, "--resource db.old") {
		t.Errorf("restores %v, after\n%s", due, said.text)
	}
}
