package symlinktree

import (
	"os"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// vanishRig is a tree with various links, and the state of Watch for links that are missing on the disk.
type vanishRig struct {
	*Tree
	t *testing.T
	v missingLinks
}

func newVanishRig(t *testing.T) *vanishRig {
	r := &vanishRig{Tree: open(t, t.TempDir(), Options{}), t: t}
	set(t, r.Tree, schema.UUID.Path, "u", "ips/ip-h", "10.0.0.1", "ips/ip-me", "10.0.0.2", "resource-r/size", "1", "resource-r/primary", "h",
		"resource-r/todo-h/attach", "1", "userspace/note", "x")
	return r
}

const vanishDelay = 100 * time.Millisecond

// removed removes links from the disk, and lets the rig notice that at time now.
func (r *vanishRig) removed(now time.Time, paths ...string) {
	r.t.Helper()
	for _, p := range paths {
		if err := os.Remove(r.Root() + "/" + p); err != nil {
			r.t.Fatal(err)
		}
	}
	out, err := r.rescan(nil, scanOptions{deferDeletes: true})
	if err != nil {
		r.t.Fatal(err)
	}
	r.v.add(out.missing, now, vanishDelay)
}

func (r *vanishRig) settle(now time.Time) {
	r.t.Helper()
	if _, err := r.v.resolve(r.Tree, now); err != nil {
		r.t.Fatal(err)
	}
}

// A single missing link counts as deleted. Several that disappear together, addresses and the UUID are restored,
// because a cleanup job has probably removed them by mistake.
func TestMissingLinks(t *testing.T) {
	start := time.Now()
	for _, tc := range []struct {
		name  string
		steps map[time.Duration][]string // seconds after the start -> links that are removed then
		gone  string                     // links that are tombstones in the end
		quiet bool                       // peers get no changes
	}{
		{"a single one", map[time.Duration][]string{0: {"userspace/note"}}, "userspace/note", false},
		{"the name of the cluster", map[time.Duration][]string{0: {schema.UUID.Path}}, "", true},
		{"an address", map[time.Duration][]string{0: {"ips/ip-me"}}, "", true},
		{"several at once", map[time.Duration][]string{0: {"userspace/note", "resource-r/primary"}}, "", true},
		{"all", map[time.Duration][]string{0: {schema.UUID.Path, "ips/ip-h", "ips/ip-me", "resource-r/size", "resource-r/primary", "resource-r/todo-h/attach", "userspace/note"}}, "", true},
		{"a job that begins slowly", map[time.Duration][]string{0: {"resource-r/size"}, 3 * time.Second: {"resource-r/primary", "userspace/note"}}, "", false},
		{"a job that ends slowly", map[time.Duration][]string{0: {"resource-r/size", "resource-r/primary"}, 3 * time.Second: {"userspace/note"}}, "", true},
		{"one after the other", map[time.Duration][]string{0: {"userspace/note"}, 3 * time.Second: {"resource-r/todo-h/attach"}}, "resource-r/todo-h/attach userspace/note", false},
		{"one long after a job", map[time.Duration][]string{0: {"resource-r/size", "resource-r/primary"}, 20 * time.Second: {"userspace/note"}}, "userspace/note", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newVanishRig(t)
			before, seq := r.Snapshot(), r.Seq()
			for at := time.Duration(0); at <= 20*time.Second; at += time.Second {
				if paths := tc.steps[at]; paths != nil {
					r.removed(start.Add(at), paths...)
					r.settle(start.Add(at + vanishDelay/2)) // before vanishDelay has passed
				}
				r.settle(start.Add(at + vanishDelay))
			}
			var gone []string
			for _, dir := range before.AllDirs() {
				for _, e := range before.List(dir) {
					if now, _ := r.Entry(e.Path); now.IsDeleted() {
						gone = append(gone, e.Path)
					} else if now.Value != e.Value {
						t.Errorf("%s is %q, was %q", e.Path, now.Value, e.Value)
					}
				}
			}
			if got := strings.Join(gone, " "); got != tc.gone {
				t.Errorf("deleted: %q, want %q", got, tc.gone)
			}
			if quiet := r.Seq() == seq; quiet != tc.quiet {
				t.Errorf("no changes for peers: %v, want %v", quiet, tc.quiet)
			}
			agree(t, r.Tree)
		})
	}
}

// `find -delete` removes all links. They are restored, without a change for peers, whether the tree is watched or only
// rescanned.
func TestCleanupJob(t *testing.T) {
	for _, watched := range []bool{true, false} {
		r := newVanishRig(t)
		if watched {
			watching(t, r.Tree)
			byHand(t, r.Root()+"/ready", "1", r.Clock().Now())
			testutil.WaitFor(t, testutil.Timeout, "Watch is running", is(r.Tree, "ready", "1"))
		}
		before, seq := disk(t, r.Root()), r.Seq()
		run(t, r.Root(), "find . -type l -delete")
		if !watched {
			if changed, err := r.Rescan(); err != nil || len(changed) > 0 {
				t.Errorf("rescan: changed %v, %v; want no change", changed, err)
			}
		}
		testutil.WaitFor(t, testutil.Timeout, "the links are restored", func() bool { return diff(before, disk(t, r.Root())) == "" })
		if r.Seq() != seq {
			t.Errorf("%d changes for peers (watched: %v), want 0", r.Seq()-seq, watched)
		}
		agree(t, r.Tree)
	}
}
