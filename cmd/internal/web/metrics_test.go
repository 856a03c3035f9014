package web

import (
	"bytes"
	"flag"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"golang.org/x/sys/unix"

	"mars/cluster"
	"mars/cluster/status"
	"mars/internal/sys/build"
	"mars/internal/sys/latency"
	"mars/symlinktree"
)

// counted has the counters of a node that has answered a few requests of each resource.
type counted struct{}

func (counted) Load(symlinktree.Resource) (l cluster.Load, ok bool) {
	l.Serves = true
	l.Writes.Ranges[3], l.Writes.Sum = 7, 2*time.Millisecond
	l.Flushes.Ranges[len(latency.Bounds)] = 1
	return l, true
}

func (counted) ClockOffsets() map[string]time.Duration {
	return map[string]time.Duration{"hostb": -2 * time.Second}
}

func (counted) CacheUsage() cluster.CacheUsage {
	return cluster.CacheUsage{Buffers: 4096, DirectLog: 8192, DirectDisk: 16384}
}

// bigTree returns a tree with n healthy resources of hosta and hostb.
func bigTree(t testing.TB, n int) *symlinktree.Tree {
	t.Helper()
	text, err := os.ReadFile("../../marsadm/cli/testdata/base/pair.txt")
	if err != nil {
		t.Fatal(err)
	}
	const size = 512 // of each log
	dir := t.TempDir()
	clock := symlinktree.NewClock(time.Now)
	tree, err := symlinktree.Open(filepath.Join(dir, "mars"), symlinktree.Options{Node: "hosta", Create: true, Passive: true, Clock: clock})
	if err != nil {
		t.Fatal(err)
	}
	var links []symlinktree.Entry
	for i := range n {
		body := strings.NewReplacer("resource-r0/", "resource-r"+strconv.Itoa(i)+"/", "8388608", strconv.Itoa(size), "$DIR", dir, "$NOW", (clock.Now() + symlinktree.Stamp(time.Hour)).String()).Replace(string(text))
		for line := range strings.Lines(body) {
			line = strings.TrimSpace(line)
			if path, value, ok := strings.Cut(line, " -> "); ok && (i == 0 || strings.HasPrefix(path, "resource-")) {
				links = append(links, symlinktree.Entry{Path: path, Value: value})
			} else if path, _, ok := strings.Cut(line, " = "); ok {
				if !filepath.IsAbs(path) {
					path = filepath.Join(tree.Root(), path)
				}
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, bytes.Repeat([]byte{1}, size), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if err := tree.SetAll(links...); err != nil {
		t.Fatal(err)
	}
	return tree
}

func scrape(t testing.TB, s *Server) string {
	t.Helper()
	r := httptest.NewRequest("GET", "/metrics", nil)
	r.Host = "localhost"
	w := s.ask(r)
	if w.Code != 200 {
		t.Fatalf("/metrics answers %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

var update = flag.Bool("update", false, "write testdata/metrics.txt")

// TestMetrics compares all metrics of a primary, a secondary, and a peer with an odd name.
func TestMetrics(t *testing.T) {
	number := func(n float64) *float64 { return &n }
	bytes := func(n int64) *int64 { return &n }
	find := func(names ...string) (list []status.Finding) {
		for _, c := range status.Conditions {
			if slices.Contains(names, c.Name) {
				list = append(list, status.Finding{Condition: c}, status.Finding{Condition: c}) // two members
			}
		}
		return list
	}
	o := &status.Overview{
		Node: &status.NodeReport{Host: "hosta", Emergency: 1, RestSpace: bytes(3 << 30), TotalSpace: bytes(9 << 30), UsedInodes: bytes(12),
			Voters: &status.VotersReport{Quorum: true, Missing: []string{"hostc"}}},
		Findings: find("emergency-level"),
		Peers:    []status.PeerOverview{{Host: "hostb", Alive: true, NewsAge: number(0.5)}, {Host: "odd\"\n\xff{}"}},
		Resources: []status.ResourceOverview{
			{Report: &status.Report{Resource: "r0", Kind: "member", SizeBytes: 1 << 30, Role: "Primary", DiskState: "UpToDate", ReplicationState: "Replicating", Consistent: true,
				Device: status.DeviceReport{Present: true, OpenCount: 1, InFlight: 2}, Log: status.LogReport{LocalBytes: 4096, FreeableSize: 512},
				Archives:  []status.ArchiveReport{{Host: "hosta", NewestAge: new(7200.0)}, {Host: "hostb", Keep: 86400, NewestAge: new(4.0), OldestAge: new(90000.0)}},
				Timelines: []status.TimelineReport{{Host: "hosta", Keep: 86400, OldestAge: new(90000.0), ExactAge: new(3600.0), Growing: true, UsedBytes: 1 << 30}, {Host: "hostb", Keep: 60}},
				AutoFailover: &status.AutoFailoverReport{Standbys: []string{"hostb"}, NoStandbyShare: 0.25,
					Takeovers: []status.TakeoverReport{{Age: 60, Cause: "silent", Saved: []status.SavedWrites{{Host: "hostb", Bytes: 4096}}}}},
				KeptStates: []status.KeptStateReport{{Host: "hostb", State: "kept", Age: 600, UsedBytes: 1 << 20}},
				Host:       "hosta", Rehearsals: []status.RehearsalReport{{Host: "hostb", Passed: true, Age: 90000, Duration: 14}},
				Snapshots: []status.SnapshotReport{{Host: "hosta", EndCause: "space"}, {Host: "hosta", Age: 70, UsedBytes: 4096}, {Host: "hosta", Age: 10, UsedBytes: 8192}, {Host: "hostb", Age: 5, UsedBytes: 1}},
				Replicas:  []status.ReplicaReport{{Host: "hostb", Lag: number(1.5), RestBytes: bytes(2048)}, {Host: "hostc"}}}, Findings: find("replica-silent")},
			{Report: &status.Report{Resource: "r1", Kind: "member", SizeBytes: 1 << 20, Role: "Secondary", DiskState: "Inconsistent", ReplicationState: "Syncing",
				Sync: status.ProgressReport{Rest: 1 << 19}, Fetch: status.ProgressReport{Rest: 100, Lag: number(2)}, Replay: status.ProgressReport{Rest: 200, Lag: number(3)}},
				Findings: find("sync-running", "split-brain")},
			{Report: &status.Report{Resource: "r2", Kind: "guest"}},
			{Report: &status.Report{Resource: "r3", Kind: "none", Openings: []status.OpeningReport{{Host: "hosta", Forwarded: true, Stale: true, OpenCount: 1}}},
				Findings: find("device-stale")},
		},
	}
	o.Resources[0].Verify = someVerify()
	o.Resources[0].Lost = []status.LostReport{{Host: "hosta", Bytes: 512}, {Host: "hostb", Bytes: 4096}}
	o.Resources[0].Volumes, o.Resources[1].Volumes = someVolumes("hosta"), someVolumes("hostb")
	s := testServer(t, func(c *Config) {
		c.Counts, c.Report = counted{}, func() (*status.Overview, error) { return o, nil }
		c.LostMessages = func() int64 { return 3 }
	})
	var got strings.Builder
	for line := range strings.Lines(scrape(t, s)) {
		if strings.Contains(line, "mars_") {
			got.WriteString(strings.Replace(line, build.Version(), "VERSION", 1))
		}
	}
	const file = "testdata/metrics.txt"
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || got.String() != string(want) {
		t.Errorf("%v; run with -update and read the diff; got\n%s", err, got.String())
	}
	problems, err := testutil.GatherAndLint(metrics(o, counted{}))
	if err != nil || len(problems) > 0 {
		t.Errorf("the metrics are not well-formed: %v, %+v", err, problems)
	}
}

// A scrape only formats the metrics: idle resources are not evaluated again.
func TestWorkOfScrape(t *testing.T) {
	const n = 50
	r := Reporter{Tree: bigTree(t, n), Node: "hosta"}
	o := r.Overview()
	s := testServer(t, func(c *Config) {
		c.Counts, c.Report = counted{}, func() (*status.Overview, error) { return o, nil }
	})
	for i, again := range r.Overview().Resources {
		if again.Report != o.Resources[i].Report {
			t.Errorf("idle resource %s was evaluated again", again.Resource)
		}
	}
	// If the disk of this machine is nearly full, each overview lists all logs for its advice.
	full := slices.ContainsFunc(o.Findings, func(f status.Finding) bool { return strings.HasPrefix(f.Name, "space-") })
	single := Reporter{Tree: bigTree(t, 1), Node: "hosta"}
	forOne := testing.AllocsPerRun(5, func() { single.Overview() })
	forAll := testing.AllocsPerRun(5, func() { r.Overview() })
	if forAll-forOne > 3*n && !full {
		t.Errorf("a second report takes %.0f allocations for one idle resource and %.0f for %d, want at most 3 for each further one",
			forOne, forAll, n)
	}
	if got := testing.AllocsPerRun(5, func() { scrape(t, s) }); got > 600*n {
		t.Errorf("a scrape of %d resources takes %.0f allocations, want at most 600 for each", n, got)
	}
}

// The report of a resource is made again when one of its links has changed, a host has become unreachable, or it has a
// problem.
func TestReporterNoticesChanges(t *testing.T) {
	tree := bigTree(t, 3)
	r := Reporter{Tree: tree, Node: "hosta"}
	before := r.Overview()
	made := func(want ...bool) {
		t.Helper()
		now := r.Overview()
		for i, res := range now.Resources {
			if new := res.Report != before.Resources[i].Report; new != want[i] {
				t.Errorf("%s: report made again: %v, want %v; %+v", res.Resource, new, want[i], res.Findings)
			}
		}
		before = now
	}
	set := func(path, value string) {
		t.Helper()
		if err := tree.Set(path, value); err != nil {
			t.Fatal(err)
		}
	}
	made(false, false, false)
	set("resource-r1/actual-hosta/open-count", "1")
	made(false, true, false)
	made(false, false, false)
	set("resource-r2/todo-hosta/attach", "0")
	set("resource-r2/actual-hosta/is-attached", "0")
	made(false, false, true)
	made(false, false, true) // detached
	set("actual-hostb/alive", "0")
	made(true, true, true)
}

// BenchmarkScrape/all is the time that Prometheus waits: it should be at most 100 ms with 500 resources, of which 50
// have changed. On a busy machine the processor time is more reliable.
func BenchmarkScrape(b *testing.B) {
	tree := bigTree(b, 500)
	b.Run("all", func(b *testing.B) {
		r := Reporter{Tree: tree, Node: "hosta"}
		r.Overview()
		s := newServer(b.Context(), Config{Log: slog.New(slog.DiscardHandler), Counts: counted{}, Report: func() (*status.Overview, error) { return r.Overview(), nil }})
		begin := processorTime(b)
		for n := 0; b.Loop(); n++ {
			b.StopTimer()
			used := processorTime(b)
			for i := range 50 {
				if err := tree.Set(fmt.Sprintf("resource-r%d/actual-hosta/amount-write_rate", i), strconv.Itoa(n)); err != nil {
					b.Fatal(err)
				}
			}
			s.reports.last = nil // as after a second
			begin += processorTime(b) - used
			b.StartTimer()
			r := httptest.NewRequest("GET", "/metrics", nil)
			r.Header.Set("Accept-Encoding", "gzip")
			s.serveMetrics(httptest.NewRecorder(), r)
		}
		b.ReportMetric(float64(processorTime(b)-begin)/float64(b.N)/1e6, "processor-ms/op")
	})
	b.Run("first report", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			(&Reporter{Tree: tree, Node: "hosta"}).Overview()
		}
	})
	r := Reporter{Tree: tree, Node: "hosta"}
	o := r.Overview()
	b.Run("next report", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r.Overview()
		}
	})
	s := newServer(b.Context(), Config{Log: slog.New(slog.DiscardHandler), Counts: counted{}, Report: func() (*status.Overview, error) { return o, nil }})
	for _, encoding := range []string{"", "gzip"} {
		b.Run("metrics "+encoding, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r := httptest.NewRequest("GET", "/metrics", nil)
				r.Header.Set("Accept-Encoding", encoding)
				w := httptest.NewRecorder()
				s.serveMetrics(w, r)
				b.ReportMetric(float64(w.Body.Len()), "bytes")
			}
		})
	}
}

// processorTime returns the processor time that this process has used.
func processorTime(t testing.TB) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
