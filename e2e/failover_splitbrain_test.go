package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// The factors of the split-brain matrix.
const (
	fNet    = iota // network of the new primary when it takes over
	fDevice        // device of the old primary: always in use, closed before the takeover, closed after it
	fGap           // whether the old primary has writes that the new one lacks
	fBefore        // log rotations before the takeover
	fRotOld        // whether the old primary rotates its log during the split brain
	fRotNew        // the same for the new one
	fMoves         // planned handovers before the takeover
	fWinner        // the side whose data is kept
	fHeal          // whether the network heals before or after the final decision
	fAgain         // whether the loser is isolated again when it is removed from the resource
	fRepair        // how the loser is repaired
	fSilly         // an additional `secondary`
	fTwice         // whether both sides are forced and written again
	fNodes         // number of members
	factors
)

var factorValues = [factors][]string{
	fNet: {"cut", "connected"}, fDevice: {"open", "closed", "late"}, fGap: {"gap", "nogap"}, fBefore: {"rot0", "rot1", "rot4"},
	fRotOld: {"quiet-old", "rot-old"}, fRotNew: {"quiet-new", "rot-new"}, fMoves: {"moves0", "moves5"}, fWinner: {"new", "old"},
	fHeal: {"heal-first", "heal-last"}, fAgain: {"once", "cut-again"}, fRepair: {"none", "invalidate", "rejoin", "recreate", "keep"},
	fSilly: {"plain", "secondary-before", "secondary-after"}, fTwice: {"single", "twice"}, fNodes: {"k2", "k3"},
}

// splitCell is one combination of the matrix.
type splitCell [factors]int

func (x splitCell) is(f int, value string) bool { return factorValues[f][x[f]] == value }

func (x splitCell) String() string {
	words := make([]string, factors)
	for f := range words {
		words[f] = factorValues[f][x[f]]
	}
	return strings.Join(words, " ")
}

func parseCell(t testing.TB, text string) (x splitCell) {
	t.Helper()
	words := strings.Fields(text)
	if len(words) != factors {
		t.Fatalf("%d words in %q", len(words), text)
	}
	for f, word := range words {
		if x[f] = slices.Index(factorValues[f], word); x[f] < 0 {
			t.Fatalf("%q is no value of factor %d", word, f)
		}
	}
	return x
}

// possible reports whether the combination is free of contradictions.
func (x splitCell) possible() bool {
	if !x.is(fDevice, "closed") && (x.is(fGap, "nogap") || x.is(fSilly, "secondary-before")) {
		return false // a device in use has writes that the other node lacks, and its node cannot become secondary
	}
	if x.is(fNet, "connected") && (x.is(fHeal, "heal-last") || x.is(fTwice, "twice")) {
		return false
	}
	if x.is(fNet, "cut") && x.is(fSilly, "secondary-before") {
		return false // no force is needed in this case
	}
	if x.is(fRotOld, "rot-old") && x.is(fDevice, "closed") && x.is(fNet, "connected") {
		return false // it is no longer primary
	}
	if x.is(fGap, "nogap") && (x.is(fWinner, "old") || x.is(fRotOld, "rot-old") || x.is(fTwice, "twice") || x.is(fSilly, "secondary-after")) {
		return false // these cases need missing writes
	}
	if x.is(fGap, "nogap") != x.is(fRepair, "none") {
		return false
	}
	if x.is(fAgain, "cut-again") && (x.is(fRepair, "none") || x.is(fRepair, "invalidate")) {
		return false // the source of the repair is unreachable
	}
	return !(x.is(fTwice, "twice") && x.is(fSilly, "secondary-after"))
}

// pair is two values of two factors.
type pair struct{ f, v, g, w int }

func (x splitCell) pairs(each func(pair)) {
	for f := range factors {
		for g := f + 1; g < factors; g++ {
			each(pair{f, x[f], g, x[g]})
		}
	}
}

// allPairs returns all pairs that occur in any possible combination.
func allPairs() map[pair]bool {
	all := map[pair]bool{}
	var x splitCell
	for {
		if x.possible() {
			x.pairs(func(p pair) { all[p] = true })
		}
		f := 0
		for ; f < factors; f++ {
			if x[f]++; x[f] < len(factorValues[f]) {
				break
			}
			x[f] = 0
		}
		if f == factors {
			return all
		}
	}
}

// coveringCells returns cells that together contain every possible pair of values.
func coveringCells(rnd *rand.Rand) (cells []splitCell) {
	open := allPairs()
	var order []pair
	for p := range open {
		order = append(order, p)
	}
	slices.SortFunc(order, func(a, b pair) int {
		return cmp.Or(cmp.Compare(a.f, b.f), cmp.Compare(a.g, b.g), cmp.Compare(a.v, b.v), cmp.Compare(a.w, b.w))
	})
	for len(open) > 0 {
		order = slices.DeleteFunc(order, func(p pair) bool { return !open[p] })
		var best splitCell
		most := 0
		for tries := 0; tries < 300 || most == 0; tries++ {
			var x splitCell
			for f := range x {
				x[f] = rnd.IntN(len(factorValues[f]))
			}
			if tries%2 == 0 { // with a pair that is not covered yet
				p := order[rnd.IntN(len(order))]
				x[p.f], x[p.g] = p.v, p.w
			}
			n := 0
			if x.possible() {
				x.pairs(func(p pair) { n += b2i(open[p]) })
			}
			if n > most {
				best, most = x, n
			}
		}
		best.pairs(func(p pair) { delete(open, p) })
		cells = append(cells, best)
	}
	return cells
}

// TestSplitBrainCellsCoverPairs: the generated cells cover all pairs, and without one of them they do not.
func TestSplitBrainCellsCoverPairs(t *testing.T) {
	t.Parallel()
	cells := coveringCells(rand.New(rand.NewPCG(1, 14)))
	t.Logf("%d cells", len(cells))
	missing := func(cells []splitCell) int {
		open := allPairs()
		for _, x := range cells {
			if !x.possible() {
				t.Errorf("the generated cell is contradictory: %v", x)
			}
			x.pairs(func(p pair) { delete(open, p) })
		}
		return len(open)
	}
	if n := missing(cells); n > 0 {
		t.Errorf("%d pairs are not covered by any cell", n)
	}
	if n := missing(cells[1:]); n == 0 {
		t.Error("the first cell covers no pair of its own, or the check is wrong")
	}
	if len(cells) > 60 {
		t.Errorf("%d cells were generated, want at most 60", len(cells))
	}
	for _, text := range shortCells {
		if x := parseCell(t, text); !x.possible() {
			t.Errorf("the cell in shortCells is contradictory: %v", x)
		}
	}
}

// shortCells are the cells of the matrix that run without MARS_SOAK: each winner, each repair, each state of the old
// device, both networks, and the case in which a forced takeover causes no split brain.
var shortCells = []string{
	"cut open gap rot1 rot-old rot-new moves0 new heal-first once rejoin plain twice k2",
	"connected closed nogap rot4 quiet-old rot-new moves5 new heal-first once none plain single k2",
	"connected late gap rot0 rot-old quiet-new moves0 old heal-first cut-again keep secondary-after single k3",
	"cut closed gap rot0 quiet-old rot-new moves0 old heal-last once recreate plain single k2",
}

// TestSplitBrainMatrix: forced takeovers in all kinds of situations, followed by all kinds of repair. A split brain
// is reported if and only if there is a fork. A node writes only logs with its own name. At the end all nodes have the
// same single branch.
func TestSplitBrainMatrix(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	if testutil.SoakTime(t) == 0 {
		for i, text := range shortCells {
			t.Run(fmt.Sprint(i), func(t *testing.T) { t.Parallel(); runCell(t, parseCell(t, text)) })
		}
		return
	}
	for i, x := range coveringCells(seeded(t)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) { t.Parallel(); runCell(t, x) })
	}
}

// splitRun is a resource with two primaries.
type splitRun struct {
	splitCell
	t          testing.TB
	c          *Cluster
	old, new   *Node  // primaries
	wold, wnew *world // their histories
	authors    writers
	running    map[*world]bool
	cut        bool
}

func runCell(t *testing.T, x splitCell) {
	t.Logf("%v", x)
	k := 2
	if x.is(fNodes, "k3") {
		k = 3
	}
	c := NewCluster(t, k, WithNetwork(), WithArgs(fastArgs...))
	r := &splitRun{splitCell: x, t: t, c: c, old: c.Nodes[0], new: c.Nodes[1], running: map[*world]bool{}}
	r.wold = newWorld(t, c, 2*mib)
	r.wold.gate.rate = 500e3
	r.authors = writers{1: r.old}
	began := time.Now()
	done := func(what string) {
		t.Logf("%-10s %v", what, time.Since(began).Round(time.Millisecond))
		began = time.Now()
	}
	defer done("repair")
	r.before()
	done("before")
	r.force()
	done("force")
	r.apart()
	done("apart")
	if x.is(fGap, "nogap") {
		r.lucky()
		return
	}
	r.decide()
}

func (r *splitRun) run(w *world, n *Node) {
	if !r.running[w] {
		w.start(n)
		r.running[w] = true
	}
}

func (r *splitRun) end(w *world) {
	if r.running[w] {
		w.finish()
		r.running[w] = false
	}
}

// takeOver makes n primary by force.
func (r *splitRun) takeOver(n *Node) {
	r.t.Helper()
	n.Adm("pause-fetch", "r0")
	n.Adm("primary", "r0", "--force", "--window=4")
}

func (r *splitRun) setCut(on bool) {
	if on {
		r.c.Isolate(r.new)
	} else if r.cut {
		r.c.Heal()
	}
	r.cut = on
}

// before creates the common history.
func (r *splitRun) before() {
	r.t.Helper()
	if r.is(fMoves, "moves5") {
		for i := range 5 {
			r.run(r.wold, r.old)
			r.wold.more(r.old, 10)
			r.end(r.wold)
			r.old.Adm("wait-umount", "r0")
			r.new.Primary()
			branch := uint32(10 + i)
			next, v := r.wold.fork(r.new, branch)
			if v.Lag > 0 {
				r.t.Fatalf("planned handover %d has lost writes: %s", i, v.Summary())
			}
			r.old, r.new, r.wold = r.new, r.old, next
			r.authors[branch] = r.old
		}
	}
	r.run(r.wold, r.old)
	for range map[string]int{"rot0": 0, "rot1": 1, "rot4": 4}[factorValues[fBefore][r.splitCell[fBefore]]] {
		r.wold.more(r.old, 10)
		r.old.Adm("log-rotate", "r0")
	}
	r.wold.more(r.old, 20)
}

// force makes the new primary by force, with or without missing writes.
func (r *splitRun) force() {
	r.t.Helper()
	connected := r.is(fNet, "connected")
	if connected {
		if said := mustFail(r.new, 10e9, "primary", "r0", "--force"); !strings.Contains(said, "fetch") {
			r.t.Errorf("primary --force must fail because fetch is running, but: %s", said)
		}
	}
	if r.is(fGap, "nogap") {
		r.end(r.wold)
		Settle(r.old, r.new)
	}
	if connected {
		r.new.Adm("pause-fetch", "r0")
		r.new.WaitFor("does not fetch", func() bool { return r.new.View("is-fetch", "r0") == "0" })
	} else {
		r.setCut(true)
	}
	if r.is(fGap, "gap") {
		r.wold.more(r.old, 30)
	}
	if r.is(fDevice, "closed") {
		r.end(r.wold)
		r.old.Adm("wait-umount", "r0")
	}
	if r.is(fSilly, "secondary-before") {
		r.old.Adm("secondary", "r0")
	}
	r.takeOver(r.new)
	var v *oracle.Verdict
	r.wnew, v = r.wold.fork(r.new, 2)
	r.authors[2] = r.new
	if (v.Lag > 0) != r.is(fGap, "gap") {
		r.t.Errorf("the new primary lacks %d writes at the forced takeover, want some only with the factor gap", v.Lag)
	}
}

// apart lets both sides write.
func (r *splitRun) apart() {
	r.t.Helper()
	r.run(r.wnew, r.new)
	step := func() {
		r.wnew.more(r.new, 15)
		if r.running[r.wold] {
			r.wold.more(r.old, 15)
		}
	}
	step()
	if r.is(fRotOld, "rot-old") {
		r.old.Adm("log-rotate", "r0")
	}
	if r.is(fRotNew, "rot-new") {
		r.new.Adm("log-rotate", "r0")
	}
	step()
	if r.is(fTwice, "twice") {
		for n, w := range map[*Node]*world{r.old: r.wold, r.new: r.wnew} {
			r.takeOver(n)
			n.Adm("wait-resource", "r0", "is-device")
			r.run(w, n)
			w.more(n, 10)
		}
		if r.is(fDevice, "closed") {
			r.end(r.wold)
		}
	}
	if r.is(fHeal, "heal-first") {
		r.setCut(false)
	}
}

// lucky covers the case without a fork: the former primary follows by itself.
func (r *splitRun) lucky() {
	r.t.Helper()
	r.setCut(false)
	r.new.Adm("resume-fetch", "r0")
	r.old.WaitView("is-primary", "0")
	r.wnew.more(r.new, 10)
	r.end(r.wnew)
	r.aftermath(r.wnew, r.new, r.old)
}

// decide chooses the winner and repairs the loser.
func (r *splitRun) decide() {
	r.t.Helper()
	if r.is(fHeal, "heal-first") {
		r.allSee()
		if r.is(fDevice, "late") {
			r.end(r.wold)
		}
	}
	if r.is(fSilly, "secondary-after") {
		r.end(r.wnew)
		r.new.Adm("wait-umount", "r0")
		r.new.Adm("secondary", "r0", "--timeout=30")
	}
	win, lose, kept, lost := r.new, r.old, r.wnew, r.wold
	if r.is(fWinner, "old") {
		win, lose, kept, lost = r.old, r.new, r.wold, r.wnew
	}
	r.takeOver(win)
	if r.is(fHeal, "heal-last") {
		r.setCut(false)
		r.allSee()
	}
	r.end(lost)
	lose.WaitView("is-primary", "0")
	win.Adm("wait-resource", "r0", "is-device")
	r.run(kept, win)
	kept.more(win, 10)
	lose.Adm("detach", "r0")
	lose.WaitView("is-attach", "0")
	img := readFile(r.t, kept.disks[lose])[:kept.size]
	lost.judge("disk of the loser", img, oracle.Options{Durable: oracle.Always})
	if v, err := kept.journal.CheckImage(bytes.NewReader(img), oracle.Options{}); err != nil || v.OK() {
		r.t.Errorf("the oracle accepts the disk of the loser as a state of the winner's history (%v)", err)
	}
	r.authors.check(kept, lose, lost.journal.Config().Branch)
	if r.is(fAgain, "cut-again") {
		r.c.Isolate(lose)
		win.Adm("leave-resource", "r0", "--host="+lose.Name, "--force", "--window=4")
		kept.more(win, 10)
		r.c.Heal()
		lose.WaitFor("has no links of its former membership", func() bool { return len(remains(lose, "r0", lose.Name)) == 0 })
	}
	r.repair(kept, win, lose, img)
	for _, n := range r.c.Nodes {
		if n != win && n != lose && win == r.new && !r.is(fRepair, "recreate") {
			n.Adm("invalidate", "r0") // it has followed the old primary
			n.WaitView("is-consistent", "1")
		}
	}
	win.Adm("resume-fetch", "r0")
	kept.more(win, 10)
	r.end(kept)
	r.aftermath(kept, win, lose)
}

// allSee waits until every member reports the split brain.
func (r *splitRun) allSee() {
	r.t.Helper()
	for _, n := range r.c.Nodes {
		n.WaitView("is-split-brain", "1")
	}
}

// repair makes the loser a replica of the winner. img is the content of the loser's disk.
func (r *splitRun) repair(kept *world, win, lose *Node, img []byte) {
	r.t.Helper()
	member := !r.is(fAgain, "cut-again")
	out := func(n *Node) {
		r.t.Helper()
		n.Adm("down", "r0")
		n.Adm("leave-resource", "r0")
	}
	switch factorValues[fRepair][r.splitCell[fRepair]] {
	case "invalidate":
		lose.Adm("invalidate", "r0")
	case "rejoin":
		if member {
			out(lose)
		}
		lose.Adm("log-purge-all", "r0", "--force")
		lose.Adm("join-resource", "r0", kept.disks[lose])
	case "recreate":
		if member {
			out(lose)
		}
		r.recreate(kept, win, lose, out)
	case "keep":
		if member {
			out(lose)
		}
		r.keep(kept, lose, img)
	}
	lose.WaitView("is-consistent", "1")
}

// recreate deletes the resource and creates it again from the winner's disk.
func (r *splitRun) recreate(kept *world, win, lose *Node, out func(n *Node)) {
	r.t.Helper()
	var others []*Node
	for _, n := range r.c.Nodes {
		if n != win && n != lose {
			out(n)
			others = append(others, n)
		}
	}
	r.end(kept)
	win.Adm("wait-umount", "r0")
	win.Adm("secondary", "r0")
	out(win)
	win.Adm("delete-resource", "r0")
	kept.judge("disk of the deleted resource", readFile(r.t, kept.disks[win])[:kept.size], oracle.Options{Durable: oracle.Always})
	for _, n := range r.c.Nodes {
		goneEverywhere(n, "r0")
	}
	win.Adm("create-resource", "r0", kept.disks[win])
	win.Adm("wait-resource", "r0", "is-device")
	r.run(kept, win)
	kept.more(win, 10)
	for _, n := range append(others, lose) {
		n.WaitFor("knows the new resource", func() bool { return n.Res("primary") == win.Name })
		n.JoinResource(kept.disks[n])
	}
}

// keep makes a resource of its own from the loser's disk. The loser joins r0 again with a new disk.
func (r *splitRun) keep(kept *world, lose *Node, img []byte) {
	r.t.Helper()
	saved := lose.Path("saved")
	if err := os.Rename(kept.disks[lose], saved); err != nil {
		r.t.Fatal(err)
	}
	lose.Adm("create-resource", "kept", saved)
	lose.Adm("wait-resource", "kept", "is-device")
	c := lose.dial("kept")
	got := make([]byte, kept.size)
	if _, err := c.ReadAt(got, 0); err != nil {
		r.t.Fatal(err)
	}
	c.Close()
	if diffs, err := logoracle.Compare(bytes.NewReader(img), bytes.NewReader(got), kept.size, 3); err != nil || len(diffs) > 0 {
		r.t.Errorf("the new resource differs from the disk of the loser: %v %v", diffs, err)
	}
	kept.disks[lose] = lose.Disk("disk", kept.size)
	lose.Adm("log-purge-all", "r0", "--force")
	lose.Adm("join-resource", "r0", kept.disks[lose])
}

// aftermath checks that all nodes have the same history and nothing of the other one, and that handover and replication
// work.
func (r *splitRun) aftermath(kept *world, win, lose *Node) {
	r.t.Helper()
	for _, n := range r.c.Nodes {
		if n != win {
			Settle(win, n)
		}
	}
	kept.noSplit()
	win.Adm("wait-umount", "r0")
	r.authors.check(kept, win, kept.journal.Config().Branch)
	lose.Primary()
	kept.readBack("device on the other side", lose)
	next, _ := kept.fork(lose, 99)
	r.authors[99] = lose
	next.start(lose)
	next.more(lose, 30)
	next.finish()
	for _, n := range r.c.Nodes {
		if n != lose {
			Settle(lose, n)
		}
	}
	r.authors.check(next, lose, 99)
	for _, n := range r.c.Nodes {
		onlyOneLog(n)
	}
	next.equal(lose)
}

// TestLongSplitBrain: two primaries write and delete logs for a long time. A third member has its replay paused
// before the fork, so the logs that it needs must be kept. Later it follows the designated primary by itself.
func TestLongSplitBrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3, WithNetwork(), WithArgs(fastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := newWorld(t, c, 2*mib)
	w.gate.rate = 500e3
	rounds := 4
	if testutil.SoakTime(t) > 0 {
		rounds = 40
	}
	w.start(a)
	w.more(a, 20)
	d.Adm("pause-replay", "r0")
	d.Adm("wait-resource", "r0", "is-replay-off")
	d.Kill()
	w.more(a, 20)
	c.Isolate(b)
	w.more(a, 20)
	b.Adm("pause-fetch", "r0")
	b.Adm("primary", "r0", "--force", "--window=4")
	side, _ := w.fork(b, 2)
	side.start(b)
	w.more(a, 10)
	side.more(b, 10)
	a.Adm("log-rotate", "r0")
	w.more(a, 10)
	c.Heal()
	b.Adm("resume-fetch", "r0") // must not fetch anything of the other branch
	d.Start()
	for _, n := range c.Nodes {
		n.WaitView("is-split-brain", "1")
	}
	at := w.position(d)
	before := map[*Node]int64{a: ownLogBytes(a), b: ownLogBytes(b), d: ownLogBytes(d)}
	for range rounds {
		w.more(a, 15)
		side.more(b, 15)
		for _, n := range c.Nodes {
			n.Adm("log-delete-all", "r0", "--force")
			n.Adm("log-purge-all", "r0")
			n.Adm("cron", "--force")
		}
		for _, n := range []*Node{a, b} {
			n.Adm("log-rotate", "r0")
		}
	}
	for _, n := range []*Node{a, b} {
		if now := ownLogBytes(n); now <= before[n] {
			t.Errorf("%s had %d bytes of its own logs and has %d now, although a member still needs them", n.Name, before[n], now)
		}
		if v := n.View("is-split-brain", "r0"); v != "1" {
			t.Errorf("%s no longer reports the split brain: is-split-brain is %s", n.Name, v)
		}
	}
	img, pos := w.freeze(d)
	if pos != at {
		t.Errorf("replay on %s advanced from %v to %v, although the next log is ambiguous", d.Name, at, pos)
	}
	w.judge("disk before the fork", img, oracle.Options{AsOf: w.journal.Tick()})
	w.thaw(d)

	w.finish()
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0")
	a.WaitView("is-consistent", "1")
	d.Adm("resume-replay", "r0")
	side.more(b, 10)
	side.noSplit()
	side.finish()
	Settle(b, d)
	Settle(b, a)
	for _, n := range c.Nodes {
		onlyOneLog(n)
	}
	writers{1: a, 2: b}.check(side, b, 2)
	side.equal(b)
}
