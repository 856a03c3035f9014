package ops

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/model/desired"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

// withPlaceholder returns a worker for the unwritten resource r. links are pairs of a further path in it and its value.
func withPlaceholder(t *testing.T, links ...string) (worker, *transcript) {
	said := new(transcript)
	s, _ := halfCreated(t, said)
	pooled := memtree.Tree{}.With("placement", `{"log":1,"creator":"aaaaaaaa","replicas":[{"host":"a","id":"aaaaaaaa"}]}`,
		"data-a", "/p/mars.r.aaaaaaaa", "pooled-a", `{"id":"aaaaaaaa","used":true}`)
	pooled[schema.Activation.Of("r").Path] = "0"
	for path, text := range pooled.With(links...) {
		if err := s.Tree.Set(path, text); err != nil {
			t.Fatal(err)
		}
	}
	return newWorker(s), said
}

func TestSourcesToFill(t *testing.T) {
	data := StoredResource{Dir: "r.1", Newest: time.Unix(1, 0)}
	empty := StoredResource{Dir: "r.1", Newest: data.Newest, Empty: true}
	deleted := StoredResource{Dir: "r.1", Newest: data.Newest, Deleted: true}
	deletedFork := StoredResource{Dir: "r.2", Newest: time.Unix(2, 0), Deleted: true}
	test := StoredResource{Dir: "r.2", Newest: time.Unix(2, 0), Origin: &schema.ContentOrigin{Dir: "r.1", Last: 1e9, Rehearsal: true}}
	w, _ := withPlaceholder(t)
	for name, tt := range map[string]struct {
		family     family
		due, fails bool
	}{
		"data":                 {family{data}, true, false},
		"only test data":       {family{empty, test}, false, false},
		"two branches":         {family{data, deletedFork}, true, true},
		"two deleted branches": {family{deleted, deletedFork}, false, false},
	} {
		c, left := w.chooseIn(tt.family, false)
		fails := c != nil && c.Err != nil
		if (c != nil) != tt.due || fails != tt.fails || left != nil {
			t.Errorf("%s: it takes %+v: %v", name, c, left)
		}
	}
}

func TestFilledResourceKeepsItsCopies(t *testing.T) {
	const typed = `{"copies":1,"pool":"new"}`
	for name, tt := range map[string]struct {
		links      []string
		storedMode string
		copies     int
		pool       string
	}{
		"only copies":           {[]string{"defaults/copies", typed}, "async", 1, "new"},
		"too few for the mode":  {[]string{"defaults/copies", typed}, "sync 1", 2, "new"},
		"manual":                {nil, "async", 1, ""},
		"manual, with settings": {[]string{"defaults/retention", "7200,0,0"}, "sync 1", 1, ""},
	} {
		w, _ := withPlaceholder(t, tt.links...)
		stored := desired.Initial().With(desired.Settings{"copies": "3", "pool": "old", "sync-mode": tt.storedMode})
		if got := w.readPlaceholder().over(stored).Copies; got.Copies != tt.copies || got.Pool != tt.pool {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestFillAsksBeforeSettingsEnd(t *testing.T) {
	w, said := withPlaceholder(t, "defaults/retention", "3600,0,0")
	w.command.Prompt = func(string) bool { return false }
	asksAfter := func(path, text string) bool {
		if err := w.Tree.Set(path, text); err != nil {
			t.Fatal(err)
		}
		c, _ := w.chooseIn(family{{Dir: "r.1", Newest: time.Unix(1, 0)}}, false)
		return c.Err != nil
	}
	retained := schema.TimelineState{Keep: 7200}
	if !asksAfter(schema.Retained.Of("r", "a").To(retained)) || !strings.Contains(said.text, "set-retention 2h on a") {
		t.Errorf("a typed retention ends after\n%s", said.text)
	}
	if asksAfter(schema.Wishes.Of("r", "a").To(schema.WishState{Retention: retained.Policy()})) {
		t.Errorf("it asks about a wished retention:\n%s", said.text)
	}
	if !asksAfter(schema.StartUnit.Of("r").Path, "db.service") {
		t.Error("a unit ends without a question")
	}
}

func TestDrillEndsOnlyWithForce(t *testing.T) {
	w, said := withPlaceholder(t, "defaults/origin", `{"creator":"aaaaaaaa","dir":"r.1","rehearsal":true}`)
	for _, force := range []bool{false, true} {
		w.command.Force = force
		left, err := w.endDrills([]StoredResource{{Resource: "r"}})
		if err != nil || (len(left) == 0) != force {
			t.Fatalf("force %v: it leaves %v: %v", force, left, err)
		}
		stored, err := desired.ParseDocument(desired.Document(w.Tree, w.Res))
		if err != nil || stored.Origin.Dir != "r.1" || stored.Origin.Rehearsal == force {
			t.Errorf("force %v: the archive gets %+v, %v, after\n%s", force, stored.Origin, err, said.text)
		}
	}
}

func TestFillNamesKeysThatItLeavesOut(t *testing.T) {
	stored := desired.Initial().With(desired.Settings{
		"pool": "old", "retention": "2h", "mount": "/srv/old", "units": "app.service", "address": "192.0.2.10/24",
	})
	for want, links := range map[string][]string{
		"":             nil,
		"retention 2h": {"verify-interval", "3600"},
		"units app.service, address 192.0.2.10/24": {"defaults/retention", "3600,0,0", "defaults/service-mount", `{"path":"/srv/db"}`},
	} {
		w, _ := withPlaceholder(t, links...)
		if got := strings.Join(w.readPlaceholder().leftOut(stored), ", "); got != want {
			t.Errorf("with %q it names %q, want %q", links, got, want)
		}
	}
}

func TestUnfilledResourceHasWayBack(t *testing.T) {
	old := StoredResource{Dir: "r.1", Newest: time.Unix(1, 0)}
	for dir, f := range map[string]family{"r.1": {old}, "DIRECTORY": {old, ofOtherKey("r.2", 2)}} {
		w, said := withPlaceholder(t)
		w.silent = []string{"a"}
		want := "marsadm secondary r; marsadm delete-resource r --force; then repeat the restore with --all --resource " + dir
		due, err := w.chooseIn(f, false)
		if due != nil || refusal.CodeOf(err) != refusal.Incomplete || !strings.Contains(said.text, want) {
			t.Errorf("due: %v, error %v, after\n%s", due, err, said.text)
		}
	}
}
