package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
	"mars/logfile"
	"mars/symlinktree"
)

// logWatch watches the logs of a node. Their numbers must not have a gap, and no log may be deleted before every member
// has replayed it.
type logWatch struct {
	n       *Node
	members []*Node
	end     func()

	mu      sync.Mutex
	seen    map[int]bool // by number
	removed int
	wrong   []string
}

func watchLogs(n *Node, members ...*Node) *logWatch {
	l := &logWatch{n: n, members: members, seen: map[int]bool{}}
	l.end = often(n.t, 15*time.Millisecond, l.look)
	return l
}

// numbers returns the numbers of the logs in a node's directory.
func numbers(n *Node) map[int]bool {
	list := map[int]bool{}
	for _, f := range copies(n, "") {
		name, err := logfile.ParseName(filepath.Base(f))
		if st, serr := os.Lstat(f); err == nil && serr == nil && st.Mode().IsRegular() {
			list[name.Seq] = true
		}
	}
	return list
}

func (l *logWatch) look() {
	now := numbers(l.n)
	// Positions only increase. So a log that is needed now, after the list was read, was needed then.
	needed := 1 << 30
	for _, m := range l.members {
		if p, err := symlinktree.ParseReplay(m.Res("replay-" + m.Name)); err == nil {
			needed = min(needed, p.Seq)
		}
	}
	l.judge(now, needed)
}

// judge checks a list of logs. needed is the lowest number that a member still needs after the list was read.
func (l *logWatch) judge(now map[int]bool, needed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for seq := range l.seen {
		if now[seq] {
			continue
		}
		delete(l.seen, seq)
		if l.removed++; seq >= needed {
			l.wrong = append(l.wrong, l.n.Name+" removed log "+strconv.Itoa(seq)+", a member needs "+strconv.Itoa(needed)+" and later")
		}
	}
	low, high := 1<<30, 0
	for seq := range now {
		l.seen[seq] = true
		low, high = min(low, seq), max(high, seq)
	}
	for seq := low; seq <= high; seq++ {
		if !now[seq] && seq >= needed {
			l.wrong = append(l.wrong, l.n.Name+" has no log "+strconv.Itoa(seq)+" between "+strconv.Itoa(low)+" and "+strconv.Itoa(high))
		}
	}
}

// storm repeats a command until end is called.
func (n *Node) storm(every time.Duration, args ...string) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for ctx.Err() == nil {
			cmd := exec.CommandContext(ctx, filepath.Join(n.Bin, "marsadm"), args...)
			cmd.Env = n.env()
			_ = cmd.Run() // an error is legal; the oracle finds damage
			select {
			case <-ctx.Done():
			case <-tick.C:
			}
		}
	})
	once := sync.OnceFunc(func() { cancel(); wg.Wait() })
	n.t.Cleanup(once)
	return once
}

// TestRotationStorm: logs are rotated and deleted as fast as possible while replay on the secondary is paused
// repeatedly. No needed log is deleted, the numbers have no gap, and at the end at most two logs are left.
func TestRotationStorm(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 16*mib)
	w.gate.rate = 1e6
	w.start(a)
	w.more(a, 100)
	watches := []*logWatch{watchLogs(a, a, b), watchLogs(b, b)}
	ends := []func(){
		a.storm(100*time.Millisecond, "log-rotate", "r0", "--force"), a.storm(150*time.Millisecond, "log-delete-all", "r0", "--force"),
		b.storm(150*time.Millisecond, "log-delete-all", "r0", "--force"), b.storm(500*time.Millisecond, "cron"),
	}
	rnd := seeded(t)
	lagging := 0
	rounds := repeat(t, 4, func(i int) {
		img, pos := w.freeze(b)
		asOf := w.journal.Tick()
		v := w.judge("frozen in the storm", img, oracle.Options{AsOf: asOf})
		if v.Lag > 0 {
			lagging++
		}
		if i == 3 { // after several rotations
			w.mustCatch(img, v, asOf)
		}
		// log-rotate on a secondary changes nothing.
		if out, said, code := b.Try("log-rotate", "r0"); code != 0 {
			t.Errorf("log-rotate on a secondary: exit code %d, want 0\n%s%s", code, out, said)
		}
		for seq := range numbers(b) {
			if name := "log-" + nineDigits(seq) + "-" + b.Name; b.Res(name) != "" || exists(filepath.Join(b.Root(), "resource-r0", name)) {
				t.Errorf("log-rotate on a secondary has created %s", name)
			}
		}
		pause := time.Duration(rnd.Int64N(int64(2 * time.Second)))
		w.more(a, 10+int(pause/(100*time.Millisecond)))
		w.thaw(b)
		b.WaitFor("replay advances", func() bool { return w.position(b) != pos })
	})
	if lagging < rounds/2 {
		t.Errorf("the secondary lagged in %d of %d images only, want half of them", lagging, rounds)
	}
	for _, l := range watches {
		l.n.WaitFor("has deleted three logs for each round", func() bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.removed >= 3*rounds
		})
	}
	for _, end := range ends {
		end()
	}
	w.finish()
	idle := time.Now()
	a.WaitView("writeback-rest", "0")
	if took := time.Since(idle); took > testutil.Extended(10*time.Second) {
		t.Errorf("writeback-rest reached 0 only %v after the last write, want at most 10 s", took)
	}
	Settle(a, b)
	for _, l := range watches {
		l.end()
		l.mu.Lock()
		if len(l.wrong) > 0 {
			t.Errorf("%d errors in the logs, first: %s", len(l.wrong), l.wrong[0])
		}
		t.Logf("%s: %d logs removed, highest %d", l.n.Name, l.removed, highest(l.seen))
		l.mu.Unlock()
	}
	for range 2 {
		for _, n := range c.Nodes {
			n.Adm("cron")
			n.Adm("log-delete-all", "r0", "--force") // cron keeps recent logs
		}
	}
	for _, n := range c.Nodes {
		n.WaitFor("at most two logs are left", func() bool { return len(numbers(n)) <= 2 })
		if v := n.View("deletable-size", "r0"); v != "0" {
			t.Errorf("%s: deletable-size is %s after cron, want 0", n.Name, v)
		}
	}
	w.equal(a)
	w.mustDiffer(a, b)
}

// TestLogWatchSees is the negative control of logWatch: it detects a gap and the deletion of a needed log, and accepts
// a legal deletion.
func TestLogWatchSees(t *testing.T) {
	set := func(list ...int) map[int]bool {
		m := map[int]bool{}
		for _, s := range list {
			m[s] = true
		}
		return m
	}
	for _, x := range []struct {
		name   string
		first  map[int]bool
		then   map[int]bool
		needed int
		wrong  bool
	}{
		{"nothing changes", set(1, 2), set(1, 2), 1, false},
		{"what all have replayed goes", set(1, 2, 3), set(3), 3, false},
		{"what is needed goes", set(1, 2, 3), set(3), 2, true},
		{"a number is left out", set(1, 2), set(1, 2, 4), 1, true},
	} {
		l := &logWatch{n: &Node{Name: "x"}, seen: map[int]bool{}}
		l.judge(x.first, 1)
		l.judge(x.then, x.needed)
		if got := len(l.wrong) > 0; got != x.wrong {
			t.Errorf("%s: logWatch reports %q", x.name, l.wrong)
		}
	}
}

func highest(m map[int]bool) (top int) {
	for k := range m {
		top = max(top, k)
	}
	return top
}

func exists(path string) bool { _, err := os.Lstat(path); return err == nil }

func nineDigits(seq int) string { return fmt.Sprintf("%09d", seq) }
