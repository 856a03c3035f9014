//go:build e2e

package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/logdamage"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// copyDamage is a fault in a copy of a log.
type copyDamage struct {
	name  string
	older bool // affects the last but one log, not the newest
	do    func(p []byte) []byte
	quiet bool // the copy is only too short; all its data is valid
	short bool // belongs to the short form
}

var copyDamages = []copyDamage{
	{"last 5000 bytes overwritten", false, digitsOver, false, true},
	{"zeroed", false, func(p []byte) []byte { return make([]byte, len(p)) }, false, true},
	{"one bit in the middle", false, flipMiddle, false, false},
	{"one byte short", false, func(p []byte) []byte { return p[:len(p)-1] }, true, true},
	{"half as long", false, func(p []byte) []byte { return p[:len(p)/2] }, true, false},
	{"deleted", false, func([]byte) []byte { return nil }, true, true},
	{"last 5000 bytes overwritten", true, digitsOver, false, false},
	{"zeroed", true, func(p []byte) []byte { return make([]byte, len(p)) }, false, false},
	{"one bit in the middle", true, flipMiddle, false, true},
	{"one byte short", true, func(p []byte) []byte { return p[:len(p)-1] }, true, false},
	{"half as long", true, func(p []byte) []byte { return p[:len(p)/2] }, true, true},
	{"deleted", true, func([]byte) []byte { return nil }, true, false},
}

func digitsOver(p []byte) []byte {
	p = bytes.Clone(p)
	for i := max(0, len(p)-5000); i < len(p); i++ {
		p[i] = '0' + byte(i%10)
	}
	return p
}

func flipMiddle(p []byte) []byte {
	p = bytes.Clone(p)
	p[len(p)/2] ^= 1
	return p
}

// backlog lets b fetch several logs without replaying them, two of them from their beginning.
func backlog(w *scenario.World, a, b *rig.Node) {
	w.T.Helper()
	b.Adm("pause-replay", "r0")
	b.WaitView("is-replay", "0")
	w.Start(a)
	w.More(a, 10)
	for range 2 {
		current := func() string { return strings.Split(rig.HighestVersion(a, a.Name)+",", ",")[1] }
		before := current()
		a.WaitFor("has rotated its log", func() bool {
			a.Adm("log-rotate", "r0", "--force") // does nothing while the log is empty
			return current() != before
		})
		w.More(a, 40)
	}
	w.Finish()
	a.WaitView("writeback-rest", "0")
	rig.Fetched(a, b)
}

// damage applies d to a copy on b. It returns the position at which replay must stop: before the first damaged record,
// or at the end of the log before a missing one.
func damage(w *scenario.World, b *rig.Node, d copyDamage) (log string, at int64) {
	w.T.Helper()
	// A repeated log-rotate can leave empty logs.
	files := slices.DeleteFunc(rig.LogFiles(b, w.Position(b).Log), func(f string) bool { return len(rig.ReadFile(w.T, f)) == 0 })
	if len(files) < 3 {
		w.T.Fatalf("only %d logs: %v", len(files), files)
	}
	path := files[len(files)-1]
	if d.older {
		path = files[len(files)-2]
	}
	good := rig.ReadFile(w.T, path)
	bad := d.do(good)
	for _, b := range logdamage.Borders(good) {
		if int(b) <= len(bad) && bytes.Equal(good[:b], bad[:b]) {
			at = b
		}
	}
	if at == int64(len(good)) {
		w.T.Fatalf("the fault %q has not damaged the log", d.name)
	}
	if bad == nil {
		all := rig.LogFiles(b, "")
		before := all[slices.Index(all, path)-1]
		if err := os.Remove(path); err != nil {
			w.T.Fatal(err)
		}
		return filepath.Base(before), int64(len(rig.ReadFile(w.T, before)))
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.Write(bad) // overwritten in place, so that marsd never sees a shorter file than intended
	}
	if err == nil {
		err = f.Truncate(int64(len(bad)))
	}
	if err != nil {
		w.T.Fatal(err)
	}
	if err := f.Close(); err != nil {
		w.T.Fatal(err)
	}
	return filepath.Base(path), at
}

// TestDamagedLogCopy: a fetched log on the secondary is damaged while replay is paused. Replay stops before the damage,
// fetches that part again when a peer is reachable, and continues by itself.
func TestDamagedLogCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 8*rig.MiB)
	w.Gate.Rate = 6e6
	long := testutil.SoakTime(t) > 0
	for _, d := range copyDamages {
		if !d.short && !long {
			continue
		}
		what := fmt.Sprintf("%s, older=%v", d.name, d.older)
		backlog(w, a, b)
		damage(w, b, d)
		b.Adm("resume-replay", "r0")
		rig.Settle(a, b)
		for _, f := range rig.LogFiles(a, "") {
			name := filepath.Base(f)
			if p, err := os.ReadFile(filepath.Join(b.Root(), "resource-r0", name)); err == nil && !bytes.Equal(p, rig.ReadFile(t, f)) {
				t.Errorf("%s: the copy of %s differs from the original", what, name)
			}
		}
		if t.Failed() {
			t.FailNow()
		}
		t.Logf("%s: healed", what)
	}
	if !rig.Repaired(b) {
		t.Error("marsd has not logged any repair of a copy")
	}
	cutDamage(w, a, b, copyDamages[0])
	if long {
		for _, d := range copyDamages[1:] {
			cutDamage(w, a, b, d)
		}
	}
	byHand(w, a, b)
	w.Equal(a)
}

// cutDamage damages a copy while no peer is reachable. Replay must stop exactly before the first damaged record and
// report it, and continue only when a peer is reachable again.
func cutDamage(w *scenario.World, a, b *rig.Node, d copyDamage) {
	w.T.Helper()
	backlog(w, a, b)
	w.Cluster.Isolate(b)
	rig.Alive(b, "0")
	log, at := damage(w, b, d)
	b.Adm("resume-replay", "r0")
	defer func() {
		if w.T.Failed() {
			w.T.Logf("%s, older=%v: replay must stop at %s,%d; replay-%s is %s\n%s", d.name, d.older, log, at, b.Name, b.Res("replay-"+b.Name), b.Adm("view", "r0"))
		}
	}()
	b.WaitFor("replay stops before the damage", func() bool {
		p := w.Position(b)
		return p.Log == log && p.Offset == at && b.Res("replay-"+b.Name) == fmt.Sprintf("%s,%d,0", log, at)
	})
	if !d.quiet {
		b.WaitFor("diskstate reports the damage", func() bool {
			s, code := b.View("diskstate", "r0"), b.View("replay-code", "r0")
			return strings.HasSuffix(s, "Log]") || (strings.HasPrefix(code, "-") && strings.Contains(s, code[:3]))
		})
	}
	b.Adm("detach", "r0")
	b.WaitView("is-attach", "0")
	v := w.Judge("disk before the damage", rig.ReadFile(w.T, w.Disks[b])[:w.Size], oracle.Options{AsOf: w.Journal.Tick()})
	if v.Lag == 0 {
		w.T.Error("the disk has all writes, so replay did not stop")
	}
	b.Adm("up", "r0")
	w.Cluster.Heal()
	rig.Settle(a, b)
}

// byHand repairs a log as the manual of the original describes: down, truncate the log, up.
func byHand(w *scenario.World, a, b *rig.Node) {
	w.T.Helper()
	backlog(w, a, b)
	b.PauseFetch()
	log, at := damage(w, b, copyDamages[0])
	b.Adm("resume-replay", "r0")
	b.WaitFor("replay stops before the damage", func() bool { return b.Res("replay-"+b.Name) == fmt.Sprintf("%s,%d,0", log, at) })
	b.Adm("down", "r0")
	if err := os.Truncate(filepath.Join(b.Root(), "resource-r0", log), at); err != nil {
		w.T.Fatal(err)
	}
	b.Adm("up", "r0")
	rig.Settle(a, b)
}
