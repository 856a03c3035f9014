package ops

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
)

// In a result, ? stands for an earlier directory that is passed over, and ! for the proof that it is another branch.
func TestHeir(t *testing.T) {
	dir := func(name string, from, to int64, origin *schema.ContentOrigin) StoredResource {
		return StoredResource{Dir: name, Oldest: time.Unix(from, 0), Newest: time.Unix(to, 0), Origin: origin}
	}
	restored := &schema.ContentOrigin{Dir: "first", Last: 20e9}
	rehearsed := &schema.ContentOrigin{Dir: "first", Last: 20e9, Rehearsal: true}
	empty := dir("other", 21, 30, new(schema.ContentOrigin))
	empty.Empty = true
	const byPerson = ""
	for name, tt := range map[string]struct {
		others family
		want   string
	}{
		"a restored cluster":       {family{dir("other", 21, 30, restored)}, "other"},
		"... with a wrong clock":   {family{dir("other", 1, 2, restored)}, "other"},
		"... without moments":      {family{{Dir: "other", Origin: restored}}, "first"},
		"... not readable":         {family{{Dir: "other", Err: io.EOF}}, byPerson},
		"... twice in a row":       {family{dir("other", 21, 30, restored), dir("third", 3, 4, &schema.ContentOrigin{Dir: "other", Last: 30e9})}, "third"},
		"... twice from the first": {family{dir("other", 21, 30, restored), dir("third", 31, 40, restored)}, "third?!"},
		"the first has lived on":   {family{dir("other", 21, 30, &schema.ContentOrigin{Dir: "first", Last: 19e9})}, "other?!"},
		"... beside the other":     {family{dir("other", 19, 30, &schema.ContentOrigin{Dir: "first", Last: 19e9})}, byPerson},
		"a rehearsal":              {family{dir("other", 21, 30, rehearsed)}, "first"},
		"... and a real restore":   {family{dir("other", 21, 50, rehearsed), dir("third", 31, 40, restored)}, "third"},
		"created again":            {family{empty}, "first"},
		"... and written":          {family{dir("other", 21, 30, empty.Origin)}, "other?!"},
		"no recorded origin":       {family{dir("other", 21, 30, nil)}, "other?"},
		"... at the same time":     {family{dir("other", 15, 30, nil)}, byPerson},
	} {
		chosen := append(tt.others, dir("first", 10, 20, nil)).heir()
		got := chosen.Dir + strings.Repeat("?", len(chosen.earlier))
		if chosen.forked {
			got += "!"
		}
		if chosen.Err != nil {
			got = byPerson
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q: %v", name, got, tt.want, chosen.Err)
		}
	}
}

// ofOtherKey returns a directory that the key does not fit, and whose last recovery point is at some second.
func ofOtherKey(dir string, last int64) StoredResource {
	return StoredResource{Dir: dir, Err: refusal.New("", "another key"), OtherKey: true, LastListed: time.Unix(last, 0)}
}

func TestHeirAcrossKeys(t *testing.T) {
	first := StoredResource{Dir: "first", Newest: time.Unix(20, 0)}
	second := StoredResource{Dir: "second", Newest: time.Unix(30, 0), Origin: &schema.ContentOrigin{Dir: "first", Last: 20e9}}
	if chosen := (family{ofOtherKey("first", 20), second}).heir(); chosen.Dir != "second" || chosen.Err != nil {
		t.Errorf("with the new key it takes %s: %v", chosen.Dir, chosen.Err)
	}
	for name, tt := range map[string]struct {
		family       family
		reason, hint string
	}{
		"the old key":            {family{first, ofOtherKey("second", 30)}, "does not fit second, which has later", "give --key"},
		"the first has lived on": {family{ofOtherKey("first", 21), second}, "does not fit first, which ends earlier", "choose one"},
		"no known descent":       {family{ofOtherKey("other", 5), second}, "does not fit other", "choose one"},
		"a failed listing":       {family{{Dir: "first", Err: io.EOF}, second}, "no clear successor", "choose one"},
	} {
		err := tt.family.heir().Err
		if err == nil || !strings.Contains(err.Error(), tt.reason) || !strings.Contains(refusal.Hint(err), tt.hint) {
			t.Errorf("%s: %v, with the hint %q", name, err, refusal.Hint(err))
		}
	}
}

func TestRefusedChoiceNamesDeletedResource(t *testing.T) {
	w, said := withPlaceholder(t)
	own := ofOtherKey(w.ownDir("db"), 2)
	own.Resource = "db"
	due, _ := w.choose([]StoredResource{{Resource: "db", Dir: "db.old", Newest: time.Unix(1, 0)}, own}, false)
	if len(due) != 1 || !strings.Contains(refusal.Hint(due[0].Err), "--resource db.old") {
		t.Errorf("it restores %v", due)
	}
	if !strings.Contains(said.text, own.Dir+" is the archive of the db that this cluster has deleted") {
		t.Errorf("it says\n%s", said.text)
	}
}

// A cluster was set up again with new data. The later directory is restored only with consent.
func TestLaterClusterIsRestored(t *testing.T) {
	all := []StoredResource{
		{Resource: "db", Dir: "db.old", Oldest: time.Unix(1, 0), Newest: time.Unix(2, 0)},
		{Resource: "db", Dir: "db.new", Oldest: time.Unix(3, 0), Newest: time.Unix(4, 0), Origin: new(schema.ContentOrigin)},
	}
	w, said := withPlaceholder(t)
	if due, _ := w.choose(all, false); refusal.CodeOf(due[0].Err) != refusal.WouldLoseData {
		t.Errorf("a script restores %v", due)
	}
	w.command.Prompt = func(string) bool { return false }
	if due, _ := w.choose(all, false); due[0].Err == nil {
		t.Error("it restores although the person has said no")
	}
	w.command.Yes = true
	due, _ := w.choose(all, false)
	if len(due) != 1 || due[0].Dir != "db.new" || due[0].Err != nil || !strings.Contains(said.text, "does not continue that data") {
		t.Errorf("with consent it restores %v, after\n%s", due, said.text)
	}
}

// restore --all is incomplete if it leaves out a resource that was not deleted.
func TestLeftOutResource(t *testing.T) {
	for name, tt := range map[string]struct {
		stored              StoredResource
		consent, incomplete bool
	}{
		"deleted":                      {stored: StoredResource{Deleted: true}},
		"archive stopped":              {stored: StoredResource{Off: true}, incomplete: true},
		"archive stopped, and consent": {stored: StoredResource{Off: true}, consent: true},
	} {
		w, _ := withPlaceholder(t)
		w.command.Yes = tt.consent
		tt.stored.Resource, tt.stored.Dir, tt.stored.Newest = "db", "db.old", time.Unix(1, 0)
		due, left := w.choose([]StoredResource{tt.stored}, false)
		if len(due) > 0 || (refusal.CodeOf(errorOf(left)) == refusal.Incomplete) != tt.incomplete {
			t.Errorf("%s: it restores %v, and leaves %v", name, due, left)
		}
	}
}

func TestDrillOfEmptyResourceIsPassedOver(t *testing.T) {
	f := family{
		{Dir: "real", Newest: time.Unix(1, 0), Empty: true},
		{Dir: "test", Newest: time.Unix(2, 0), Origin: &schema.ContentOrigin{Dir: "real", Last: 1e9, Rehearsal: true}},
	}
	if chosen := f.heir(); chosen.Dir != "real" || chosen.Err != nil {
		t.Errorf("it takes %s: %v", chosen.Dir, chosen.Err)
	}
}

func TestPlaceholderStaysWithoutRoom(t *testing.T) {
	old := placeholder{sizes: map[string]int64{"": 6, "wal": 2}, replicas: []schema.PlacedReplica{{Host: "a", Pool: "p"}}}
	for name, tt := range map[string]struct {
		request pool.Request
		fits    bool
	}{
		"in its own space": {pool.Request{Size: 9, Copies: 1}, true},
		"a larger archive": {pool.Request{Size: 10, Copies: 1}, false},
		"on a full node":   {pool.Request{Size: 8, Copies: 1, Nodes: []string{"b"}}, false},
		"an unknown pool":  {pool.Request{Size: 8, Copies: 1, Pool: "old"}, false},
	} {
		nearlyFull := schema.PoolState{Free: 1}
		offers := []pool.Offer{{Host: "a", Name: "p", PoolState: nearlyFull}, {Host: "b", Name: "p", PoolState: nearlyFull}}
		if err := old.checkRoom(offers, tt.request); (err == nil) != tt.fits {
			t.Errorf("%s: %v", name, err)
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
		if err := s.Tree.Set(schema.Unconfigured.Of(s.Res).To(rules.Restoring)); err != nil {
			t.Fatal(err)
		}
		s.DryRun = true
		stored := StoredResource{Resource: "r", Settings: []byte(`{"version":1,"settings":` + settings + "}")}
		err := newWorker(s).restore(t.Context(), RestoreSource{}, stored, nil)
		if err != nil || strings.Contains(said.text, "set-archive-wish") != want {
			t.Errorf("%s: %v, after\n%s", settings, err, said.text)
		}
	}
}

// An apply before the restore has made an empty resource, which was deleted again. The data is in the older directory.
func TestRestoreNamesOlderDirectory(t *testing.T) {
	said := new(transcript)
	s, _ := halfCreated(t, said)
	due, left := newWorker(s).choose([]StoredResource{
		{Resource: "db", Dir: "db.old", Oldest: time.Unix(1, 0), Newest: time.Unix(2, 0)},
		{Resource: "db", Dir: "db.new", Oldest: time.Unix(3, 0), Newest: time.Unix(4, 0), Deleted: true},
	}, false)
	if len(due) > 0 || !strings.Contains(refusal.Hint(errorOf(left)), "--resource db.old") {
		t.Errorf("restores %v, and leaves %v, after\n%s", due, left, said.text)
	}
}

func TestFilledResourceKeepsItsSettings(t *testing.T) {
	stored := desired.Spec{VerifyInterval: 1, Service: desired.Service{Units: "stored.service"}}
	for own, want := range map[string]string{"": "stored.service", "own.service": "own.service"} {
		old := placeholder{copies: desired.Initial().Copies, spec: &desired.Spec{VerifyInterval: 2, Service: desired.Service{Units: own}}}
		if got := old.over(stored); got.VerifyInterval != 2 || got.Service.Units != want {
			t.Errorf("with the units %q it gets %+v", own, got)
		}
	}
}
