package schema_test

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// example returns a path that fits the pattern of a row, and the names in it.
func example(r *schema.Row) (path string, at schema.Names) {
	path = regexp.MustCompile(`[A-Z]+`).ReplaceAllStringFunc(strings.TrimSuffix(r.Pattern, "/"), func(word string) string {
		switch word {
		case "R":
			at.Res = "r-1"
			return "r-1"
		case "H", "ORIGIN":
			at.Host = "a-b"
			return at.Host
		case "P":
			at.Peer = "c-d"
			return at.Peer
		case "N":
			at.Seq = 7
			return "000000007"
		}
		at.Key = "key"
		return at.Key
	})
	return path, at
}

// Each row is found by its own paths, so no row hides another one. The tree stores and replicates them as the row says.
func TestRows(t *testing.T) {
	for _, r := range schema.Rows() {
		path, want := example(r)
		p := schema.Find(path)
		if r.IsDir() {
			p.Row, p.Names = schema.FindDir(path)
			p.Traits, path = r.Traits, path+"/key"
		}
		if p.Row != r || p.Names != want {
			t.Errorf("%s: found %+v for %s, want the names %+v", r.Pattern, p, path, want)
		}
		if !r.IsFile() && symlinktree.Replicated(path) == p.Traits.Has(schema.Local) {
			t.Errorf("%s: the tree replicates it: %v; the row says otherwise", r.Pattern, symlinktree.Replicated(path))
		}
		if r.Meaning == "" || r.Format.Syntax == "" {
			t.Errorf("%s lacks its meaning or syntax", r.Pattern)
		}
	}
}

func TestFindRefuses(t *testing.T) {
	for _, path := range []string{"", "resource-r", "size", "resource-r/version-1-a", "resource-r/todo-a/attach/x", "resource-r/is-primary",
		"actual-a/is-primary", "resource-r/actual-a/is-what", "ips/ip-", "ips/ip-a.b", "x/uuid", "resource-r/todo-a/new-switch", "actual-a/news",
		"resource-r/x/size", "resource-/size", "resource-r/actual-a/actual-b/is-primary"} {
		if p := schema.Find(path); p.Row != nil {
			t.Errorf("%q has the row %s", path, p.Row.Pattern)
		}
	}
}

// A link of a later release has no row. It gets names, traits and writer from its directory, and any value.
func TestUnknownLink(t *testing.T) {
	p := schema.Find("resource-r/todo-a/new-switch")
	if p.Res != "r" || p.Host != "a" || !p.Traits.Has(schema.KeptWhilePrimary) || p.Writer().Daemon || p.Check("anything") != nil {
		t.Errorf("got %+v", p)
	}
}

// The schema has every path that the original's kernel module writes, and accepts its values.
func TestKernelListings(t *testing.T) {
	files, _ := filepath.Glob("../../../symlinktree/testdata/kernel/*.list")
	if len(files) != 7 {
		t.Fatalf("%d listings, want 7", len(files))
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			left, text, _ := strings.Cut(strings.TrimSpace(line), " -> ")
			f := strings.Fields(left)
			path := strings.TrimPrefix(f[4], "./")
			p := schema.Find(path)
			if f[0] == "d" {
				p.Row, _ = schema.FindDir(path)
			}
			if path != "." && p.Row == nil {
				t.Errorf("%s: no row for %s", filepath.Base(file), path)
			}
			if f[0] == "l" && text != symlinktree.Deleted && p.Check(text) != nil {
				t.Errorf("%s: %s: %v", filepath.Base(file), path, p.Check(text))
			}
		}
	}
}

// The arguments of a row fill its pattern in their order.
func TestPaths(t *testing.T) {
	const r, h = symlinktree.Resource("r"), "a"
	for got, want := range map[string]string{
		schema.Address.Of(h).Path:               "ips/ip-a",
		schema.Size.Of(r).Path:                  "resource-r/size",
		schema.Disk.Of(r, h).Path:               "resource-r/data-a",
		schema.Version.Of(r, 7, h).Path:         "resource-r/version-000000007-a",
		schema.UnitStatus.Of(r, "stop", h).Path: "resource-r/userspace/systemd-status-stop-a",
		schema.MemberDefault.Of(r, h, "k").Path: "resource-r/defaults-a/k",
		schema.ResourceDir.Of(r).Path:           r.Dir(),
	} {
		if got != want {
			t.Errorf("the schema has %s, released versions have %s", got, want)
		}
	}
}

// A missing link, a broken one and an empty one are three results.
func TestStates(t *testing.T) {
	link := schema.Primary.Of("r")
	for text, want := range map[string]schema.Value[string]{
		"":         {State: schema.Missing},
		".deleted": {State: schema.Missing, Deleted: true, Stamp: 1000e9},
		"a b":      {State: schema.Broken, V: "a b", Text: "a b", Stamp: 1000e9},
		"(none)":   {State: schema.Empty, V: "(none)", Text: "(none)", Stamp: 1000e9},
		"a":        {State: schema.Present, V: "a", Text: "a", Stamp: 1000e9},
	} {
		tree := memtree.Tree{}
		if text != "" {
			tree[link.Path] = text
		}
		got := link.Read(tree)
		if (got.Err != nil) != (want.State == schema.Broken) {
			t.Errorf("%q: error %v", text, got.Err)
		}
		got.Err = nil
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
		if v, ok := link.Lookup(tree); v != want.V || ok != (want.State == schema.Present) || link.Exists(tree) != (want.State != schema.Missing) {
			t.Errorf("%q: Lookup returns %q, %v, and Exists %v", text, v, ok, link.Exists(tree))
		}
	}
}

// reads checks what a text means. Unless it is broken, the value has to give the same text again.
func reads[T any](t *testing.T, link *schema.Link[T], text string, state schema.State, want T) {
	t.Helper()
	if got := link.Parse(text); got.State != state || !reflect.DeepEqual(got.V, want) {
		t.Errorf("%s -> %q: got %+v, want state %d and %+v", link.Path, text, got, state, want)
	}
	if _, again := link.To(want); (state == schema.Present || state == schema.Empty) && again != text {
		t.Errorf("%s: %+v is written as %q, want %q", link.Path, want, again, text)
	}
}

func TestValues(t *testing.T) {
	const r, h, at = symlinktree.Resource("r"), "a", "log-000000002-a,8192"
	const present, empty, broken, missing = schema.Present, schema.Empty, schema.Broken, schema.Missing
	pos := logrecord.Position{Log: logrecord.Name{Seq: 2, Host: h}, Offset: 8192}

	reads(t, schema.IsPrimary.Of(r, h), "0", present, false)
	reads(t, schema.IsPrimary.Of(r, h), "2", broken, true)
	reads(t, schema.Attach.Of(r, h), "yes", broken, false)
	reads(t, schema.Size.Of(r), "4096", present, 4096)
	reads(t, schema.Size.Of(r), "4096k", broken, 4096)
	reads(t, schema.DiskError.Of(r, h), "-5", present, -5)
	reads(t, schema.EmergencyLimit.Of(r, h), "101", broken, 101)
	reads(t, schema.ReplayCode.Of(r, h), "-85,x", broken, symlinktree.ReplayCode{Code: -85})
	reads(t, schema.DevicePause.Of(r, h), "1.250", present, 1250*time.Millisecond)
	reads(t, schema.PreferredSources.Of(r, h), "b,c", present, []string{"b", "c"})
	reads(t, schema.SyncOrder.Of(h), "(none)", empty, nil)
	reads(t, schema.SyncMode.Of(r), "async", present, symlinktree.SyncMode{})
	reads(t, schema.SyncDegraded.Of(r, h), "0.000000000", empty, 0)
	reads(t, schema.ReplayPaused.Of(r, h), "0", empty, 0)
	reads(t, schema.Message.Of(r, h, "err-disk"), "OK", empty, symlinktree.Message{})
	reads(t, schema.Faked.Of(r, h), "", missing, symlinktree.Faked{Grown: -1})
	reads(t, schema.Faked.Of(r, h), "grown,0", present, symlinktree.Faked{})
	reads(t, schema.Version.Of(r, 3, h), symlinktree.NewVersion(2, h, 0, "").String(), broken, symlinktree.Version{})
	reads(t, schema.Fetched.Of(r, h), "0", empty, logrecord.Position{})
	reads(t, schema.Fetched.Of(r, h), at, present, pos)
	reads(t, schema.GrownByZeroes.Of(r), "4096,8192", present, schema.Range{From: 4096, To: 8192})
	reads(t, schema.GrownByZeroes.Of(r), "4096,8k", broken, schema.Range{})
	reads(t, schema.SkipCheck.Of(r, h), "7,set-replay", present, schema.FirstLog{Seq: 7, NotCopied: true})
	reads(t, schema.SyncSource.Of(r, h), "b", present, schema.Source{From: "b"})
	reads(t, schema.SyncSource.Of(r, h), "b,"+at, present, schema.Source{From: "b", UpTo: pos})
	reads(t, schema.LogDamage.Of(r, h), at+",4180", present, schema.Damage{At: pos, Lost: 4180})
	reads(t, schema.LogDamage.Of(r, h), "x", broken, schema.Damage{})
	reads(t, schema.DiskDiffers.Of(r, h), "8,64,"+at, present, schema.Difference{Differ: 8, Places: 64, At: pos})
	reads(t, schema.KernelDevice.Of(r, h), "3,dd6b", present, schema.KernelIndex{Index: 3, Boot: "dd6b"})
	reads(t, schema.KernelDevice.Of(r, h), "3,", broken, schema.KernelIndex{})
	reads(t, schema.HoldAnswer.Of(h, r), "held,T,"+at, present, schema.Hold{Verdict: schema.HoldStands, Token: "T", Text: at})
	reads(t, schema.ResyncAnswer.Of(h, r), "ok,T,1,2", present, schema.ResyncOffer{Token: "T", Local: 1, All: 2})
	reads(t, schema.ResyncAnswer.Of(h, r), "no,a, b", present, schema.ResyncOffer{Why: "a, b"})
	for _, text := range []string{"ok,T,1", "ok,,1,2", "ok,T,x,2", "ok,T,1,2,3", "no,"} { // only a complete answer allows an incremental sync
		reads(t, schema.ResyncAnswer.Of(h, r), text, broken, schema.ResyncOffer{})
	}
	reads(t, schema.ProbeRequest.Of(h), "b 10.0.0.2 T", present, schema.Probe{Peer: "b", Addr: "10.0.0.2", Token: "T"})
}

// No path and no text makes the table panic.
func FuzzFind(f *testing.F) {
	for _, r := range schema.Rows() {
		path, _ := example(r)
		f.Add(path, ",")
	}
	f.Fuzz(func(t *testing.T, path, text string) {
		p := schema.Find(path)
		if _, err := p.Decode(text); err == nil && p.Check(text) != nil {
			t.Errorf("%s: Check refuses %q, and Decode accepts it", path, text)
		}
	})
}
