package plan

import (
	"fmt"
	"maps"
	"testing"

	"mars/logfile"
)

// lagging returns links and facts of b in the first of n logs of a, with copies of all of them.
func lagging(t testing.TB, n int) (links map[string]string, f Facts) {
	links = make(map[string]string)
	maps.Copy(links, base)
	f = caughtUpFacts()
	f.Fetch, f.Logs = nil, nil
	prev := ""
	for i := 1; i <= n; i++ {
		prev = version(i, "a", 100, prev)
		links[fmt.Sprintf("version-%09d-a", i)] = prev
		links[fmt.Sprintf("version-%09d-b", i)] = prev
		f.Logs = append(f.Logs, LogFact{Name: logfile.Name{Seq: i, Host: "a"}, Size: 100})
	}
	return links, f
}

func BenchmarkDecideLagging(b *testing.B) {
	for _, n := range []int{30, 300} {
		links, f := lagging(b, n)
		s := snapshot(b, links)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				decide(s, "r0", f)
			}
		})
	}
}
