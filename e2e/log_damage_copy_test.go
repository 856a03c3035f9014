package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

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

// copies returns the logs of a node whose names are from or later, oldest first.
func copies(n *Node, from string) []string {
	files, err := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "log-*"))
	if err != nil {
		n.t.Fatal(err)
	}
	return slices.DeleteFunc(files, func(f string) bool { return filepath.Base(f) < from })
}

// fetched waits until b has fetched all logs of a completely.
func fetched(a, b *Node) {
	b.WaitFor("has fetched all logs", func() bool {
		for _, f := range copies(a, "") {
			sa, erra := logLength(f)
			sb, errb := logLength(filepath.Join(b.Root(), "resource-r0", filepath.Base(f)))
			if erra != nil || errb != nil || sa != sb {
				return false
			}
		}
		return true
	})
}

// backlog lets b fetch several logs without replaying them, two of them from their beginning.
func (w *world) backlog(a, b *Node) {
	w.t.Helper()
	b.Adm("pause-replay", "r0")
	b.WaitView("is-replay", "0")
	w.start(a)
	w.more(a, 10)
	for range 2 {
		current := func() string { return strings.Split(highestVersion(a, a.Name)+",", ",")[1] }
		before := current()
		a.WaitFor("has rotated its log", func() bool {
			a.Adm("log-rotate", "r0", "--force") // does nothing while the log is empty
			return current() != before
		})
		w.more(a, 40)
	}
	w.finish()
	a.WaitView("writeback-rest", "0")
	fetched(a, b)
}

// damage applies d to a copy on b. It returns the position at which replay must stop: before the first damaged record,
// or at the end of the log before a missing one.
func (w *world) damage(b *Node, d copyDamage) (log string, at int64) {
	w.t.Helper()
	// A repeated log-rotate can leave empty logs.
	files := slices.DeleteFunc(copies(b, w.position(b).Log), func(f string) bool { return len(readFile(w.t, f)) == 0 })
	if len(files) < 3 {
		w.t.Fatalf("only %d logs: %v", len(files), files)
	}
	path := files[len(files)-1]
	if d.older {
		path = files[len(files)-2]
	}
	good := readFile(w.t, path)
	bad := d.do(good)
	for _, b := range logdamage.Borders(good) {
		if int(b) <= len(bad) && bytes.Equal(good[:b], bad[:b]) {
			at = b
		}
	}
	if at == int64(len(good)) {
		w.t.Fatalf("the fault %q has not damaged the log", d.name)
	}
	if bad == nil {
		all := copies(b, "")
		before := all[slices.Index(all, path)-1]
		if err := os.Remove(path); err != nil {
			w.t.Fatal(err)
		}
		return filepath.Base(before), int64(len(readFile(w.t, before)))
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.Write(bad) // overwritten in place, so that marsd never sees a shorter file than intended
	}
	if err == nil {
		err = f.Truncate(int64(len(bad)))
	}
	if err != nil {
		w.t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		w.t.Fatal(err)
	}
	return filepath.Base(path), at
}

// TestDamagedLogCopy: a fetched log on the secondary is damaged while replay is paused. Replay stops before the damage,
// fetches that part again when a peer is reachable, and continues by itself.
func TestDamagedLogCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithNetwork(), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 8*mib)
	w.gate.rate = 6e6
	long := testutil.SoakTime(t) > 0
	for _, d := range copyDamages {
		if !d.short && !long {
			continue
		}
		what := fmt.Sprintf("%s, older=%v", d.name, d.older)
		w.backlog(a, b)
		w.damage(b, d)
		b.Adm("resume-replay", "r0")
		Settle(a, b)
		for _, f := range copies(a, "") {
			name := filepath.Base(f)
			if p, err := os.ReadFile(filepath.Join(b.Root(), "resource-r0", name)); err == nil && !bytes.Equal(p, readFile(t, f)) {
				t.Errorf("%s: the copy of %s differs from the original", what, name)
			}
		}
		if t.Failed() {
			t.FailNow()
		}
		t.Logf("%s: healed", what)
	}
	if !repaired(b) {
		t.Error("marsd has not logged any repair of a copy")
	}
	w.cutDamage(a, b, copyDamages[0])
	if long {
		for _, d := range copyDamages[1:] {
			w.cutDamage(a, b, d)
		}
	}
	w.byHand(a, b)
	w.equal(a)
}

// repaired reports whether marsd on n has cut a damaged part off a log, in order to fetch it again.
func repaired(n *Node) bool { return strings.Contains(n.Log(), "cutting a damaged part off a copy") }

// cutDamage damages a copy while no peer is reachable. Replay must stop exactly before the first damaged record and
// report it, and continue only when a peer is reachable again.
func (w *world) cutDamage(a, b *Node, d copyDamage) {
	w.t.Helper()
	w.backlog(a, b)
	w.c.Isolate(b)
	alive(b, "0")
	log, at := w.damage(b, d)
	b.Adm("resume-replay", "r0")
	defer func() {
		if w.t.Failed() {
			w.t.Logf("%s, older=%v: replay must stop at %s,%d; replay-%s is %s\n%s", d.name, d.older, log, at, b.Name, b.Res("replay-"+b.Name), b.Adm("view", "r0"))
		}
	}()
	b.WaitFor("replay stops before the damage", func() bool {
		p := w.position(b)
		return p.Log == log && p.Offset == at && b.Res("replay-"+b.Name) == fmt.Sprintf("%s,%d,0", log, at)
	})
	if !d.quiet {
		b.WaitFor("diskstate reports the damage", func() bool {
			s, code := b.View("diskstate", "r0"), b.View("replay-code", "r0")
			return strings.HasSuffix(s, "Log]") || strings.HasPrefix(code, "-") && strings.Contains(s, code[:3])
		})
	}
	b.Adm("detach", "r0")
	b.WaitView("is-attach", "0")
	v := w.judge("disk before the damage", readFile(w.t, w.disks[b])[:w.size], oracle.Options{AsOf: w.journal.Tick()})
	if v.Lag == 0 {
		w.t.Error("the disk has all writes, so replay did not stop")
	}
	b.Adm("up", "r0")
	w.c.Heal()
	Settle(a, b)
}

// byHand repairs a log as the manual of the original describes: down, truncate the log, up.
func (w *world) byHand(a, b *Node) {
	w.t.Helper()
	w.backlog(a, b)
	b.Adm("pause-fetch", "r0")
	log, at := w.damage(b, copyDamages[0])
	b.Adm("resume-replay", "r0")
	b.WaitFor("replay stops before the damage", func() bool { return b.Res("replay-"+b.Name) == fmt.Sprintf("%s,%d,0", log, at) })
	b.Adm("down", "r0")
	if err := os.Truncate(filepath.Join(b.Root(), "resource-r0", log), at); err != nil {
		w.t.Fatal(err)
	}
	b.Adm("up", "r0")
	Settle(a, b)
}
