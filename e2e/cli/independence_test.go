//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/testutil"
)

// processes says which of the three background processes of a secondary are switched on.
type processes struct{ fetch, replay, sync bool }

// progress holds the positions and states of the three processes.
type progress struct {
	fetch, replay, sync          int64
	isFetch, isReplay, isSync    string
	todoFetch, todoReplay, flags string
	todoSync                     string
}

func progressOf(n *rig.Node) progress {
	n.T.Helper()
	f := strings.Fields(macros(n, "fetch-pos", "replay-pos", "sync-pos", "is-fetch", "is-replay", "is-sync",
		"todo-fetch", "todo-replay", "todo-sync", "flags")["r0"])
	if len(f) != 10 {
		n.T.Fatalf("%s: macros of r0 are %q", n.Name, f)
	}
	p := progress{isFetch: f[3], isReplay: f[4], isSync: f[5], todoFetch: f[6], todoReplay: f[7], todoSync: f[8], flags: f[9]}
	for i, to := range []*int64{&p.fetch, &p.replay, &p.sync} {
		v, err := strconv.ParseInt(f[i], 10, 64)
		if err != nil {
			n.T.Fatalf("%s: macros of r0 are %q", n.Name, f)
		}
		*to = v
	}
	return p
}

// judge compares two samples of a secondary, between which the primary has written. Processes that are on must have
// advanced, the others must not. It is valid only while the full sync runs.
func (on processes) judge(a, b progress) (wrong []string) {
	say := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	for _, p := range []struct {
		name           string
		on, must       bool
		before, now    int64
		todo, is, flag string
	}{
		{"fetch", on.fetch, on.fetch, a.fetch, b.fetch, b.todoFetch, b.isFetch, b.flags[4:5]},
		{"replay", on.replay, on.replay && on.fetch, a.replay, b.replay, b.todoReplay, b.isReplay, b.flags[5:6]},
		{"sync", on.sync, on.sync, a.sync, b.sync, b.todoSync, b.isSync, b.flags[3:4]},
	} {
		if p.must && p.now <= p.before {
			say("%s is on and stands at %d", p.name, p.now)
		}
		if !p.on && p.now != p.before {
			say("%s is off and has moved from %d to %d", p.name, p.before, p.now)
		}
		if p.todo != digit(p.on) || p.is != digit(p.on) {
			say("todo-%s is %s, is-%s is %s, but it is ordered to be %s", p.name, p.todo, p.name, p.is, digit(p.on))
		}
		allowed := map[string]string{"fetch": "fF", "replay": "rR", "sync": "s"}[p.name]
		if !p.on {
			allowed = map[string]string{"fetch": "-", "replay": "-R", "sync": "-"}[p.name] // R: everything is replayed
		}
		if !strings.Contains(allowed, p.flag) {
			say("the flags are %s, letter %q of %s should be one of %s", b.flags, p.flag, p.name, allowed)
		}
	}
	return wrong
}

// TestSwitchesAreIndependent: fetch, replay and full sync can be switched independently. It visits all combinations of the
// four pairs of commands, changing one at a time. disconnect and pause-fetch set the same switch, so the later command
// decides.
func TestSwitchesAreIndependent(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 112*rig.MiB)
	scenario.StartSlowSync(c, w, b)
	w.Gate.Rate = 400e3
	w.Start(a)

	off := []string{"pause-fetch", "pause-replay", "pause-sync", "disconnect"}
	on := []string{"resume-fetch", "resume-replay", "resume-sync", "connect"}
	now := processes{true, true, true}
	synced, walked := 0, 0
	var slowest time.Duration
	gray := func(i int) int { i &= 15; return i ^ i>>1 }
	rounds := rig.Repeat(t, 1, func(round int) {
		for i := 1; i <= 16; i++ {
			bit := 0
			for gray(i)^gray(i-1) != 1<<bit {
				bit++
			}
			verb, turned := on[bit], true
			if gray(i)>>bit&1 == 1 {
				verb, turned = off[bit], false
			}
			*[]*bool{&now.fetch, &now.replay, &now.sync, &now.fetch}[bit] = turned
			b.Adm(verb, "r0")
			if i%5 == 0 {
				a.Adm("log-rotate", "r0")
			}
			began := time.Now()
			what := fmt.Sprintf("%d.%d after %s, ordered %+v", round, i, verb, now)
			running := scenario.Syncing(b)
			b.WaitFor(what+": the states follow", func() bool {
				is := func(name string) string { return b.Res("actual-hostb/is-" + name) }
				return is("copying") == digit(now.fetch) && is("replaying") == digit(now.replay) && (is("syncing") == digit(now.sync) || !scenario.Syncing(b))
			})
			slowest = max(slowest, time.Since(began))
			walked++
			if running && watch(w, a, b, what, now) {
				synced++
			}
		}
	})
	// On an idle machine without the race detector one second is enough.
	if slowest > 10*time.Second {
		t.Errorf("a process followed its switch after %v, want at most 10 s", slowest)
	}
	t.Logf("%d states in %d rounds, in %d of them a sync was under way; slowest reaction %v", walked, rounds, synced, slowest.Round(time.Millisecond))
	if synced < 12 {
		t.Errorf("the full sync ran during %d states only, want at least 12", synced)
	}
	c.Rate(b, "")
	b.Adm("up", "r0")
	b.WaitView("is-consistent", "1")
	w.Finish()
	w.Equal(a)
}

// watch lets the primary write and checks the progress of all processes. It reports whether the full sync ran all the
// time.
func watch(w *scenario.World, a, b *rig.Node, what string, now processes) bool {
	t := w.T
	t.Helper()
	before := progressOf(b)
	heard, written := b.Link("actual-hosta/time"), rig.HighestVersion(b, a.Name)
	w.More(a, 8)
	b.WaitFor(what+": receives heartbeats and version links of the primary", func() bool {
		return b.Link("actual-hosta/time") != heard && rig.HighestVersion(b, a.Name) != written
	})
	var after progress
	var wrong []string
	end := time.Now().Add(rig.WaitLimit)
	b.WaitFor(what+": all processes that are on advance", func() bool {
		after = progressOf(b)
		wrong = now.judge(before, after)
		stands := slices.ContainsFunc(wrong, func(s string) bool { return strings.Contains(s, "is on and stands") })
		return !stands || !scenario.Syncing(b) || time.Now().After(end)
	})
	if !scenario.Syncing(b) {
		return false
	}
	if len(wrong) > 0 {
		t.Errorf("%s: %s", what, strings.Join(wrong, "; "))
	}
	if now.replay && !now.fetch {
		replayedAll(t, b, what)
	}
	// Negative control: the same samples must be wrong for all other states of the switches.
	for _, other := range []processes{{!now.fetch, now.replay, now.sync}, {now.fetch, !now.replay, now.sync}, {now.fetch, now.replay, !now.sync}} {
		if len(other.judge(before, after)) == 0 {
			t.Errorf("%s: judge accepts the same progress for %+v", what, other)
		}
	}
	still := after
	still.fetch, still.replay, still.sync = before.fetch, before.replay, before.sync
	if moves := now.fetch || now.sync; moves && len(now.judge(before, still)) == 0 {
		t.Errorf("%s: judge accepts processes that do not advance", what)
	}
	return true
}

// replayedAll waits until everything that was fetched is replayed. Only an incomplete record may remain, and
// replay-rest must count its bytes.
func replayedAll(t testing.TB, n *rig.Node, what string) {
	t.Helper()
	var link, rest, name string
	var size int64
	defer func() {
		if t.Failed() {
			t.Logf("%s: replay link %s, replay-rest %s, newest log %s of %d bytes", what, link, rest, name, size)
		}
	}()
	n.WaitFor(what+": has replayed all complete records", func() bool {
		name, size = rig.NewestLog(n)
		link, rest = n.Res("replay-"+n.Name), n.View("replay-rest", "r0")
		var at, dirty, left int64
		f := strings.Split(link, ",")
		if len(f) != 3 {
			return false
		}
		if _, err := fmt.Sscan(f[1]+" "+f[2]+" "+rest, &at, &dirty, &left); err != nil {
			return false
		}
		const record = 64 << 10 // no record is longer
		// size leaves out zeroes at the end of the file, which can be the last fetched bytes of an incomplete record.
		file, err := os.Stat(filepath.Join(n.Root(), "resource-r0", name))
		counted := err == nil && f[0] == name && size <= at+left && at+left <= file.Size()
		return dirty == 0 && left < record && (counted || size == 0)
	})
}
