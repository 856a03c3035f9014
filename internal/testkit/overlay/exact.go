package overlay

import "slices"

// NoDebugInfo is a flag of go test that saves a tenth of the compiler's time. It is for builds that share no package with
// the default one: those with WriteExact or the race detector.
const NoDebugInfo = "-gcflags=all=-dwarf=false"

// WriteExact is Write for a build in which a simulation runs the same way each time.
func (tc Toolchain) WriteExact(dir string, more []Patch) (flag string, err error) {
	exact := slices.Clone(runtimePatches)
	for i := range exact {
		exact[i].File = tc.source(exact[i].File)
	}
	return Write(dir, slices.Concat(exact, productPatches, more))
}

// runtimePatches change the standard library so that the run of a synctest bubble on one processor depends on nothing
// outside it: not on the process, on earlier bubbles, or on the load of the machine. The names are relative to GOROOT/src.
var runtimePatches = []Patch{
	// Each bubble begins with the same random numbers. They order ready cases of a select and timers of one instant, and feed math/rand.
	{File: "runtime/rand.go", Old: "// randinit initializes", New: bubbleRand + "// randinit initializes"},
	{File: "runtime/synctest.go", Old: "	active  int // other sources of activity\n", New: "	active  int // other sources of activity\n	draws   uint64\n"},
	{File: "runtime/select.go", Old: "cheaprandn(uint32(norder + 1))", New: "uint32(simrand() % uint64(norder+1))"},
	{File: "runtime/time.go", Old: "t.rand = cheaprand()", New: "t.rand = uint32(simrand())"},
	{File: "math/rand/rand.go", Old: "runtime_rand runtime.rand", New: "runtime_rand runtime.simrand"},
	{File: "math/rand/v2/rand.go", Old: "runtime_rand runtime.rand", New: "runtime_rand runtime.simrand"},

	// Maps draw no numbers, because caches and pools create maps in some runs only. Their order changes with fake time.
	{File: "runtime/rand.go", Old: "func rand() uint64 {\n", New: "func rand() uint64 {\n	if b := getg().bubble; b != nil {\n		return simmix(uint64(b.now))\n	}\n"},
	{File: "runtime/rand.go", Old: "func maps_rand() uint64 {\n", New: "func maps_rand() uint64 {\n	if getg().bubble == nil {\n		return 1\n	}\n"},
	{File: "internal/sync/hashtriemap.go", Old: "uintptr(runtime_rand())", New: "1"},
	{File: "unique/canonmap.go", Old: "uintptr(runtime_rand())", New: "1"},

	// The hash functions of maps have the same keys in each process.
	{File: "internal/runtime/maps/runtime_alg.go", Old: "key[i] = bootstrapRand()", New: "key[i] = simmix(uint64(i + 1))"},
	{File: "internal/runtime/maps/runtime_alg.go", Old: "hashkey[i] = uintptr(bootstrapRand())", New: "hashkey[i] = uintptr(simmix(uint64(i + 1)))"},
	{File: "internal/runtime/maps/simmix.go", New: "package maps\n\n" + simmix},

	// The order of a map of pointers depends on addresses. A context cancels its children in the order of their creation.
	{File: "context/context.go", Old: "children map[canceler]struct{}", New: "children []canceler"},
	{File: "context/context.go", Old: "delete(p.children, child)", New: "if i := slices.Index(p.children, child); i >= 0 { p.children = slices.Delete(p.children, i, i+1) }"},
	{File: "context/context.go", Old: "p.children = make(map[canceler]struct{})", New: ""},
	{File: "context/context.go", Old: "p.children[child] = struct{}{}", New: "p.children = append(p.children, child)"},
	{File: "context/context.go", Old: "for child := range c.children", New: "for _, child := range c.children"},
	{File: "context/context.go", Old: "	\"sync\"\n", New: "	\"slices\"\n	\"sync\"\n"},

	// A select starts the timers of its channels in the order of their addresses. That order decides which of them draw a number.
	{File: "runtime/select.go", Old: "		if c.timer != nil {\n			blockTimerChan(c)\n",
		New: "	}\n	for _, casei := range pollorder {\n		if c := scases[casei].c; c.timer != nil {\n			blockTimerChan(c)\n"},

	// No goroutine is preempted, and goroutines outside the bubble do not change the order of those in it.
	{File: "runtime/proc.go", Old: "if retake(now) != 0 {", New: "if false && retake(now) != 0 {"},
	{File: "runtime/proc.go", Old: "if pp.schedtick%61 == 0 && ", New: "if false && "},
	{File: "runtime/proc.go", Old: "if !haveSysmon && next {", New: "if gp.bubble == nil {"},

	// A mutex goes to its oldest waiter after a millisecond of real time.
	{File: "runtime/sema.go", Old: "func internal_sync_nanotime() int64 {\n	return nanotime()", New: "func internal_sync_nanotime() int64 {\n	return 1"},
}

// productPatches make a server close its connections in the order of their addresses, not in that of a map of pointers.
var productPatches = []Patch{
	{File: "transport/server.go", Old: "does not read.\n	for c := range s.conns {", New: "does not read.\n	for _, c := range s.sortedConns() {"},
	{File: "transport/exact.go", New: `package transport

import (
	"maps"
	"slices"
	"strings"
)

func (s *Server) sortedConns() []*timeoutConn {
	return slices.SortedFunc(maps.Keys(s.conns), func(a, b *timeoutConn) int {
		return strings.Compare(a.RemoteAddr().String(), b.RemoteAddr().String())
	})
}
`},
}

const bubbleRand = `// simrand is rand; in a bubble its numbers depend on nothing but how many were drawn there.
//
//go:nosplit
//go:linkname simrand
func simrand() uint64 {
	b := getg().bubble
	if b == nil {
		return rand()
	}
	b.draws += 0x9e3779b97f4a7c15
	return simmix(b.draws)
}

` + simmix

const simmix = `// simmix is the output function of splitmix64.
//
//go:nosplit
func simmix(z uint64) uint64 {
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

`
