//go:build e2e

package scenario

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/format/value"
	"mars/symlinktree"
)

// StartSlowSync fills the disk of b with junk and starts a full sync over a slow network, so that it runs during the
// test.
func StartSlowSync(c *rig.Cluster, w *World, b *rig.Node) {
	c.T.Helper()
	b.Adm("down", "r0")
	junk := make([]byte, w.Size)
	for i := range junk {
		junk[i] = byte(i>>9) | 1
	}
	if err := os.WriteFile(w.Disks[b], junk, 0o600); err != nil {
		c.T.Fatal(err)
	}
	c.Rate(b, "10mbit")
	b.Adm("invalidate", "r0", "--yes")
}

// Syncing reports whether the full sync is incomplete.
func Syncing(n *rig.Node) bool { return n.Res("syncstatus-"+n.Name) != n.Res("size") }

// Cursor watches the published position of a full sync, which must never go back.
type Cursor struct {
	n   *rig.Node
	End func()

	Mu    sync.Mutex
	last  int64
	Steps int
	Back  string
}

// WatchCursor observes the position of the full sync of n.
func WatchCursor(n *rig.Node) *Cursor {
	c := &Cursor{n: n}
	c.End = rig.Often(n.T, 20*time.Millisecond, c.look)
	return c
}

func (c *Cursor) look() {
	at, err := strconv.ParseInt(c.n.Res("syncstatus-"+c.n.Name), 10, 64)
	c.Mu.Lock()
	defer c.Mu.Unlock()
	switch {
	case err != nil:
		c.Back = "no number: " + err.Error()
	case at < c.last:
		c.Back = "back from " + strconv.FormatInt(c.last, 10) + " to " + strconv.FormatInt(at, 10)
	case at > c.last:
		c.Steps++
	}
	c.last = max(c.last, at)
}

// At returns the last position that was seen.
func (c *Cursor) At() int64 {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.last
}

// Scramble changes random blocks of a disk, with the block size of a sync, and returns the number of changed bytes.
func Scramble(t testing.TB, path string, size int64) (changed int64) {
	t.Helper()
	rnd := rig.Seeded(t)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const block = 64 << 10
	p := make([]byte, block)
	for off := int64(0); off < size; off += block {
		if rnd.IntN(10) >= 3 {
			continue
		}
		for i := range p {
			p[i] = byte(rnd.Uint32())
		}
		if _, err := f.WriteAt(p, off); err != nil {
			t.Fatal(err)
		}
		changed += block
	}
	return changed
}

// Unsynced changes a third of the disk of n and marks the disk as not synced. Other than invalidate, it does not start
// the sync. It returns the number of changed bytes.
func (w *World) Unsynced(n *rig.Node) (changed int64) {
	w.T.Helper()
	n.Adm("pause-sync", "r0")
	n.Adm("detach", "r0")
	changed = Scramble(w.T, w.Disks[n], w.Size)
	n.Hand("ln -sfn 0 resource-r0/syncstatus-%s", n.Name)
	n.Adm("attach", "r0")
	return changed
}

// BehindSync reports, from the links of n alone, whether its disk has not reached the sync end.
func BehindSync(n *rig.Node) bool {
	end, err := value.ParseReplay(n.Res("syncpos-" + n.Name))
	at, err2 := value.ParseReplay(n.Res("replay-" + n.Name))
	if err != nil || err2 != nil {
		return Syncing(n)
	}
	end.Min, end.Len = end.End(), 0
	return Syncing(n) || symlinktree.CompareReplay(at, end) < 0
}

// Unfinished checks that b reports its disk as inconsistent and cannot become primary.
func (w *World) Unfinished(b *rig.Node) {
	w.T.Helper()
	if got := b.View("is-consistent", "r0"); got != "0" {
		w.T.Errorf("is-consistent is %q during a sync, want 0", got)
	}
	if got := b.View("diskstate", "r0"); !strings.Contains(strings.ToLower(got), "inconsistent") {
		w.T.Errorf("diskstate is %q during a sync, want inconsistent", got)
	}
	for _, verb := range [][]string{{"primary", "r0", "--timeout=2"}, {"primary", "--force", "r0", "--timeout=2"}} {
		if out, errs, code := b.Try(verb...); code == 0 {
			w.T.Errorf("%v during a sync succeeded\n%s%s", verb, out, errs)
		}
	}
}
