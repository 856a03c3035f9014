package symlinktree

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree/internal/sorted"
)

// fill creates resources with 4 directories and 60 links each.
func fill(b *testing.B, tr *Tree, resources int) {
	b.Helper()
	var list []Entry
	for i := range resources {
		r := Resource(fmt.Sprintf("r%04d", i))
		for k := range 15 {
			name := fmt.Sprintf("link-number-%d", k)
			list = append(list,
				Entry{Path: r.Dir() + "/" + name, Value: "1", Stamp: tr.Clock().Now()}, Entry{Path: schema.StatusDir.Of(r, "hostA").Path + "/" + name, Value: "1", Stamp: tr.Clock().Now()},
				Entry{Path: schema.StatusDir.Of(r, "hostB").Path + "/" + name, Value: "1", Stamp: tr.Clock().Now()}, Entry{Path: schema.TodoDir.Of(r, "hostA").Path + "/" + name, Value: "1", Stamp: tr.Clock().Now()})
		}
	}
	if _, err := tr.Merge("bench", list); err != nil {
		b.Fatal(err)
	}
}

func BenchmarkSet(b *testing.B) {
	tr := open(b, b.TempDir(), Options{})
	fill(b, tr, 20)
	for i := 0; b.Loop(); i++ {
		if err := tr.Set("resource-r0001/actual-hostA/link-number-3", fmt.Sprint(i)); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkSetEqual(b *testing.B) {
	tr := open(b, b.TempDir(), Options{})
	fill(b, tr, 1)
	for b.Loop() {
		if err := tr.Set("resource-r0000/link-number-3", "1"); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkOpen10k(b *testing.B) {
	root := b.TempDir()
	fill(b, open(b, root, Options{}), 167)
	b.ResetTimer()
	for b.Loop() {
		open(b, root, Options{Passive: true})
	}
}

func BenchmarkRescan10k(b *testing.B) {
	tr := open(b, b.TempDir(), Options{})
	fill(b, tr, 167)
	for b.Loop() {
		if changed, err := tr.Rescan(); err != nil || len(changed) > 0 {
			b.Fatal(changed, err)
		}
	}
}

// BenchmarkPublishAndSnapshot30k measures one change and one snapshot, with 30,000 links in 2,000 directories.
func BenchmarkPublishAndSnapshot30k(b *testing.B) {
	tr := open(b, b.TempDir(), Options{})
	fill(b, tr, 500)
	for i := 0; b.Loop(); i++ {
		tr.publish(change{Entry: Entry{Path: "resource-r0333/actual-hostA/link-number-3", Value: "1", Stamp: Stamp(i)}})
		tr.Snapshot().Get("resource-r0200/link-number-7")
	}
}

// BenchmarkRootDigest30k measures one change and the root digest.
func BenchmarkRootDigest30k(b *testing.B) {
	tr := open(b, b.TempDir(), Options{})
	fill(b, tr, 500)
	for i := 0; b.Loop(); i++ {
		tr.publish(change{Entry: Entry{Path: "resource-r0333/actual-hostA/link-number-3", Value: "1", Stamp: Stamp(i)}})
		tr.RootDigest()
	}
}

func benchmarkMerge(b *testing.B, same bool) {
	tr := open(b, b.TempDir(), Options{})
	list := make([]Entry, 1000)
	for i := 0; b.Loop(); i++ {
		if i == 0 || !same {
			for k := range list {
				list[k] = Entry{Path: fmt.Sprintf("resource-r%d/actual-hostA/link-number-%d", k/20, k%20), Value: fmt.Sprint(i), Stamp: tr.Clock().Now()}
			}
		}
		if _, err := tr.Merge("bench", list); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkMerge1kNewer(b *testing.B) { benchmarkMerge(b, false) }
func BenchmarkMerge1kSame(b *testing.B)  { benchmarkMerge(b, true) }

// processorTime returns the processor time of this process, which depends little on the load of the machine.
func processorTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkMergeLink measures the merge of one link from a peer, in a directory with few and with many links.
func BenchmarkMergeLink(b *testing.B) {
	for _, links := range []int{2000, 200_000} {
		b.Run(fmt.Sprint(links), func(b *testing.B) {
			tr := open(b, b.TempDir(), Options{})
			if err := tr.Set("resource-r/size", "1"); err != nil {
				b.Fatal(err)
			}
			list := make([]Entry, links)
			for i := range list {
				list[i] = Entry{Path: fmt.Sprintf("resource-r/link-%07d", i), Value: "1", Stamp: Stamp(i + 1)}
			}
			tr.top.Store(&node{subs: sorted.Of([]*node{{path: "resource-r", links: sorted.Of(list)}})}) // these links exist only in memory
			begin := processorTime()
			for i := 0; b.Loop(); i++ {
				if _, err := tr.Merge("bench", []Entry{{Path: "resource-r/size", Value: fmt.Sprint(i), Stamp: tr.Clock().Now()}}); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64((processorTime()-begin).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}
