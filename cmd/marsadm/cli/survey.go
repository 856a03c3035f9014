package cli

import (
	"runtime"
	"sync"
	"sync/atomic"

	"mars/cmd/marsadm/macro"
	"mars/symlinktree"
)

// survey returns the result of look for each resource. It calls look on all processors, and reads the facts of the
// machine only once, so look must neither write nor wait. base is a context without a resource. Warnings appear in the
// order of list.
func survey[T any](s *session, base *macro.Context, list []string, look func(*macro.Context) T) []T {
	mounts := sync.OnceValue(base.Mounts)
	results, warnings := make([]T, len(list)), make([][]string, len(list))
	inParallel(len(list), func(i int) {
		c := *base
		s.Tree.Dirs(symlinktree.Resource(list[i]).Dir()) // reads it at once, instead of link by link
		c.Context = *s.StatusOf(list[i], &base.Context).InForce()
		c.Mounts = mounts
		c.DiskPresent = remembering(base.DiskPresent)
		c.Resolve = remembering(base.Resolve)
		if split := c.Split(); split.Found || split.Unknown {
			s.recheckSplit(list[i])
			c.Tree = s.Tree.Snapshot()
			c.InForce()
		}
		c.Warn = func(line string) { warnings[i] = append(warnings[i], line) }
		results[i] = look(&c)
	})
	for _, lines := range warnings {
		for _, line := range lines {
			base.Warn(line)
		}
	}
	return results
}

// inParallel calls f for each index below count, on all processors.
func inParallel(count int, f func(i int)) {
	var wg sync.WaitGroup
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
			f(i)
		}
	}
	for range min(count, runtime.GOMAXPROCS(0)) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
}

// remembering returns a function for one goroutine that calls f once for each path.
func remembering[T any](f func(path string) T) func(string) T {
	known := map[string]T{}
	return func(path string) T {
		if _, ok := known[path]; !ok {
			known[path] = f(path)
		}
		return known[path]
	}
}
