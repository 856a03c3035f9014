//go:build e2e

package advice

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/format/value"
)

// No test follows the advice of replay-stalled: an intact log that is present is replayed, unless marsd hangs.
var _ = "replay-stalled"

// crashDamaged kills marsd on a primary whose last writes are only in its log, damages the first of them in the log,
// and starts marsd again.
func crashDamaged(n *rig.Node, damage func(t testing.TB, path string, at int64), write func()) {
	n.T.Helper()
	h := n.Hold("echo 1 >begun; until [ -e go ]; do sleep 0.01; done", "begun") // pauses the writeback
	write()
	rep, err := value.ParseReplay(n.Res("replay-" + n.Name))
	if err != nil {
		n.T.Fatal(err)
	}
	path := filepath.Join(n.Root(), "resource-r0", rep.Log().String())
	n.WaitFor("the version link has the length of the log", func() bool {
		length, err := rig.LogLength(path)
		return err == nil && length > rep.Min && strings.Contains(rig.HighestVersion(n, n.Name), fmt.Sprintf(",%s,%d:", rep.Log().String(), length))
	})
	n.Kill()
	h.End()
	damage(n.T, path, rep.Min+1000)
	n.Start()
}

// cutFile ends the file at an offset. Unlike a flipped bit, that is not mended from another member.
func cutFile(t testing.TB, path string, at int64) {
	t.Helper()
	if err := os.Truncate(path, at); err != nil {
		t.Fatal(err)
	}
}

// damageFile flips a bit of the file at an offset.
func damageFile(t testing.TB, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p := []byte{0}
	if _, err := f.ReadAt(p, at); err != nil {
		t.Fatal(err)
	}
	p[0] ^= 4
	if err == nil {
		_, err = f.WriteAt(p, at)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestAdviceLogs follows the advice for logs that are damaged or deleted, and for the gap after emergency mode.
func TestAdviceLogs(t *testing.T) {
	c, a, b := advisedPair(t, 16*rig.MiB, "--emergency-hold", "500ms")
	emergency := func() {
		a.Adm("set-emergency-limit", "r0", "99")
		rig.WriteAt(t, a, 0, 'E')
		a.WaitUnlogged()
		a.Adm("set-emergency-limit", "r0", "0")
		a.WaitView("is-emergency", "0")
	}
	put := func(blocks string) {
		for i, x := range blocks {
			rig.WriteAt(t, a, int64(i)<<20, byte(x))
		}
	}
	// holds lets verify compare the first byte of each MiB of the primary's device with blocks.
	holds := func(blocks string) {
		c.Verify = func() {
			t.Helper()
			p := a
			if b.View("is-primary", "r0") == "1" {
				p = b
			}
			cl := p.Client()
			defer cl.Close()
			got := make([]byte, 4096)
			for i, x := range blocks {
				if err := cl.Read(t.Context(), got, int64(i)<<20); err != nil || got[0] != byte(x) {
					t.Errorf("the byte at %d MiB is %q (%v), want %q", i, got[0], err, x)
				}
			}
		}
	}
	// damageCopy writes blocks that hostb fetches and does not replay, and damages them in its copy of the log; with
	// source, also in the log of hosta.
	damageCopy := func(blocks string, source bool) {
		t.Helper()
		a.Primary()
		rig.Settle(a, b)
		b.Adm("pause-replay", "r0")
		b.WaitView("is-replay", "0")
		at, err := value.ParseReplay(b.Res("replay-" + b.Name))
		if err != nil {
			t.Fatal(err)
		}
		put(blocks)
		log := "mars/resource-r0/" + at.Log().String()
		b.WaitFor("has fetched "+log, func() bool {
			want, err1 := rig.LogLength(a.Path(log))
			got, err2 := rig.LogLength(b.Path(log))
			return err1 == nil && err2 == nil && got == want && got > at.Min
		})
		damageFile(t, b.Path(log), at.Min+1000)
		if source {
			a.WaitView("writeback-rest", "0")
			damageFile(t, a.Path(log), at.Min+1000)
		}
		holds(blocks)
	}
	repair(t, c, []trouble{
		{"after an emergency", emergency, b, []string{"before-gap"}},
		{"after an emergency, seen by the primary", emergency, a, []string{"replica-before-gap"}},
		{"log deleted that a member needs", func() {
			b.PauseFetch()
			rig.WriteAt(t, a, 0, '1')
			lost, _, _ := strings.Cut(a.Res("replay-"+a.Name), ",")
			a.Adm("log-rotate", "r0")
			rig.WriteAt(t, a, 0, '2')
			a.WaitFor("has written the first log back to its disk", func() bool { return !strings.HasPrefix(a.Res("replay-"+a.Name), lost) })
			a.Adm("delete-file", "--force", "resource-r0/"+lost)
			a.WaitFor("has deleted the log", func() bool { _, err := os.Stat(a.Root() + "/resource-r0/" + lost); return err != nil })
			b.Adm("resume-fetch", "r0")
			holds("2")
		}, b, []string{"log-missing"}},
		{"own log damaged, the other member has everything", func() {
			crashDamaged(a, cutFile, func() { put("abc"); rig.AwaitLog(a, b) })
			holds("abc")
		}, a, []string{"log-damaged-elsewhere"}},
		{"own log damaged, the other member was off", func() {
			a.Primary()
			put("123")
			rig.Settle(a, b)
			crashDamaged(a, damageFile, func() { b.Stop(); put("456") })
			b.Start()
			holds("123")
		}, a, []string{"log-damaged-primary"}},
		{"own log damaged, after a failover", func() {
			a.Primary()
			crashDamaged(a, cutFile, func() { put("abc"); rig.AwaitLog(a, b) })
			a.Stop()
			b.Adm("pause-fetch", "r0")
			b.Adm("primary", "--force", "r0")
			b.Adm("resume-fetch", "r0")
			a.Start()
			holds("abc")
		}, a, []string{"log-damaged"}},
		{"copy damaged while fetching is paused", func() {
			damageCopy("123", false)
			b.Adm("pause-fetch", "r0")
			b.Adm("resume-replay", "r0")
		}, b, []string{"replay-damaged-paused"}},
		{"copy damaged while the primary is down", func() {
			damageCopy("456", false)
			a.Kill()
			b.WaitFor("hosta counts as dead", func() bool { return strings.Contains(b.Adm("view-is-alive", "r0", "--host=hosta", "--window=6"), "0") })
			b.Adm("resume-replay", "r0")
		}, b, []string{"replay-refetch", "primary-silent"}},
		{"log damaged at the primary, which writes it", func() { damageCopy("789", true); b.Adm("resume-replay", "r0") }, b, []string{"copy-outdated"}},
		{"log damaged at the primary", func() {
			damageCopy("abc", true)
			a.Adm("log-rotate", "r0")
			put("def")
			holds("def")
			b.Adm("resume-replay", "r0")
		}, b, []string{"copy-outdated"}},
		{"log damaged at the primary, during a handover", func() {
			damageCopy("ghi", true)
			a.SpoilLink("resource-r0/primary", "hostb") // first, or hosta would declare that hostb needs a resync
			b.Adm("resume-replay", "r0")
		}, b, []string{"replay-damaged-elsewhere"}},
		{"log damaged at the primary, whose disk is gone", func() {
			a.Primary()
			put("123")
			damageCopy("jkl", true)
			a.Stop()
			b.Adm("resume-replay", "r0")
			if err := os.Remove(a.Path("disk")); err != nil {
				t.Fatal(err)
			}
			a.Disk("disk", 16*rig.MiB)
			a.Start()
			a.SpoilLink("resource-r0/primary", "hostb")
			holds("123")
		}, b, []string{"replay-damaged-primary"}},
	})
}
