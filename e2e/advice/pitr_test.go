//go:build e2e

package advice

import (
	"bytes"
	"crypto/rand"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// overwriteWithNoise overwrites the start of r0 on a primary.
func overwriteWithNoise(n *rig.Node, length int) {
	n.T.Helper()
	c, p := n.Client(), make([]byte, length)
	defer c.Close()
	rand.Read(p)
	if _, err := c.WriteAt(p, 0); err != nil {
		n.T.Fatal(err)
	}
}

// beginSlowRewind starts a rewind to the mark good, which its source delays. It returns a function that waits for its end.
func beginSlowRewind(primary, source *rig.Node) (wait func()) {
	source.Adm("set-traffic-limit", "sync", "20")
	done := make(chan struct{})
	go func() {
		defer close(done)
		primary.Try("rewind", "r0", "--to=good")
	}()
	primary.WaitFor("is inside the rewind", func() bool {
		return strings.Contains(string(rig.ReadFile(source.T, source.Root()+"/resource-r0/local-"+source.Name+"/snapshots")), ".rewind")
	})
	return func() { <-done }
}

// TestAdvicePITR follows the advice for a timeline that is too short or damaged, and for rewinds.
func TestAdvicePITR(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	retain := func(span string) func() { return func() { b.Adm("set-retention", "r0", span, "--force") } }
	var good []byte
	damage := func() {
		a.Adm("mark", "r0", "good", "--delete")
		a.Adm("mark", "r0", "good")
		good = a.Content("r0")
		overwriteWithNoise(a, 4*rig.MiB)
		a.Adm("wait-umount", "r0")
		c.Verify = func() {
			if !bytes.Equal(a.Content("r0"), good) {
				t.Error("the device lacks the content of the mark")
			}
		}
	}
	repair(t, c, []trouble{
		{"too small", func() {
			b.Adm("set-retention", "r0", "1h", "--max-size=1M")
			overwriteWithNoise(a, 4*rig.MiB)
			c.Cure = retain("2h")
		}, a, []string{"retention-short"}},
		{"file removed", func() {
			overwriteWithNoise(a, rig.MiB)
			a.Adm("consistent", "r0", "--", "true")
			rig.Replicates(a, b, "r0")
			b.Stop()
			b.Hand("rm resource-r0/local-hostb/snapshot-*.log")
			b.Start()
			c.Cure = retain("3h")
		}, a, []string{"retention-damaged"}},
		{"mark inside a write", func() {
			overwriteWithNoise(a, rig.MiB)
			a.Adm("mark", "r0", "sound")
			at, err := logfile.ParsePosition(strings.SplitN(a.Res("mark-sound"), ",", 2)[1])
			if err != nil {
				t.Fatal(err)
			}
			at.Offset--
			a.Hand("ln -s %v resource-r0/mark-odd", schema.MarkedPosition{Time: 1, At: at})
			b.WaitFor("does not show the mark as kept", func() bool { return strings.Contains(b.Adm("timeline", "r0"), "expires") })
			c.Cure = func() { b.Adm("mark", "r0", "odd", "--delete") }
		}, a, []string{"mark-not-kept"}},
		{"slow rewind", func() {
			damage()
			wait := beginSlowRewind(a, b)
			c.Cure = func() { b.Adm("set-traffic-limit", "sync", "0"); wait() }
		}, a, []string{"rewind-running"}},
		{"interrupted rewind without its snapshot", func() {
			damage()
			wait := beginSlowRewind(a, b)
			a.Kill()
			a.Hand("rm resource-r0/local-hosta/snapshot-*.old")
			b.Stop() // the rewind that marsadm still asks for fails
			a.StartAlone()
			wait()
			b.Start()
			b.Adm("set-traffic-limit", "sync", "0")
			b.WaitFor("knows that the rewind has failed", func() bool { return strings.HasPrefix(b.Res("actual-hosta/rewinding"), "stuck") })
			a.Adm("wait-cluster")
		}, a, []string{"rewind-stuck"}},
	})
}

// TestAdviceMissingDirectory: a member that starts without its snapshot-dir reports that, and goes on when it appears.
func TestAdviceMissingDirectory(t *testing.T) {
	dir := t.TempDir()
	c, a, b := advisedPair(t, 4*rig.MiB, "--snapshot-dir="+dir)
	b.Adm("set-retention", "r0", "1h")
	b.Adm("snapshot", "r0", "kept")
	want := b.Content("r0@kept")
	b.Stop()
	rig.Tool(t, "mv", dir+"/r0.hostb", dir+"/away")
	b.Start()
	overwriteWithNoise(a, rig.MiB)
	operator.Finds(a, "snapshot-dir-missing", nil)
	rig.Tool(t, "mv", dir+"/away", dir+"/r0.hostb")
	rig.Settle(a, b)
	operator.IsFine(c)
	rig.Same(t, "the snapshot", b.Content("r0@kept"), want)
}

// TestAdviceLastCopy: a protected replica stays readable after its resource was deleted and created again. The end of its
// protection does not harm the new resource.
func TestAdviceLastCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.PoolCluster(t, []string{"limit=8M", "limit=8M"}, rig.FastArgs...)
	a, b := c.Nodes[0], c.Nodes[1]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.FillDevice("r0", rig.MiB, 'A')
	b.StoresInPool(data)
	b.Adm("set-retention", "r0", "1h")
	b.Adm("set-protection", "r0", "on")
	a.WaitFor("knows of the protection", func() bool { return a.Res("actual-hostb/protected") == "1" })
	shows := func(text string) {
		a.WaitFor("shows "+text, func() bool { out, _, _ := a.Try("status"); return strings.Contains(out, text) })
	}
	shows("hostb protects its recovery window of r0")
	a.Adm("delete-resource", "r0", "--force")
	shows("hostb protects the last copy of the deleted r0")
	a.Adm("create-resource", "r0", "--size=2M", "--on=hosta", "--copies=1")
	a.FillDevice("r0", 2*rig.MiB, 'B')
	b.Adm("wait-cluster")
	operator.Finds(b, "last-copy", func(p operator.Advice) bool { operator.Do(c, b, p.Next); return true })
	rig.WantSaid(b, 1, "protects its last copy", "invalidate", "r0")
	rig.WantSaid(b, 1, "protects its last copy", "join-resource", "r0", b.Disk("other", 2*rig.MiB), "--force")
	b.Adm("snapshot", "r0", "rescue")
	rig.Same(t, "the last copy", b.Content("r0@rescue"), data)

	b.Adm("set-protection", "r0", "off", "--yes")
	c.HasPoolDisks(1, 0)
	b.WaitFor("knows the new resource", func() bool { return b.Res("size") == "2097152" })
	data = a.FillDevice("r0", 2*rig.MiB, 'C')
	b.Adm("join-resource", "r0", "--pool=fast")
	b.StoresInPool(data)
}

// TestAdviceProtectedRemoved: a protected replica that another node has removed reports that, and begins no sync that no member
// would serve. It can join again with its snapshots.
func TestAdviceProtectedRemoved(t *testing.T) {
	t.Parallel()
	c := rig.PoolCluster(t, []string{"limit=8M", "limit=8M"}, rig.FastArgs...)
	a, b := c.Nodes[0], c.Nodes[1]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta")
	data, disk := a.FillDevice("r0", rig.MiB, 'A'), b.Disk("disk", 2*rig.MiB)
	b.Adm("join-resource", "r0", disk)
	b.Adm("wait-resource", "r0", "is-consistent")
	b.Adm("set-retention", "r0", "1h")
	b.Adm("set-protection", "r0", "on")
	b.Adm("snapshot", "r0", "kept")
	readable := func() {
		b.WaitFor("serves the snapshot", func() bool { _, err := rig.TryTool(t, "nbdinfo", b.URI("r0@kept")); return err == nil })
		rig.Same(t, "the snapshot", b.Content("r0@kept"), data)
	}
	b.Stop()
	a.Adm("leave-resource", "r0", "--host=hostb", "--force")
	a.Adm("resize", "r0", "2M")
	later := a.FillDevice("r0", 2*rig.MiB, 'B')
	b.Start()
	rig.WantSaid(b, 1, "has removed hostb", "invalidate", "r0")
	operator.Finds(b, "protected-removed", func(p operator.Advice) bool { operator.Do(c, b, p.Next); return true })
	for _, args := range [][]string{{"invalidate", "r0", "--force"}, {"fake-sync", "r0"}, {"join-resource", "r0", disk}} {
		rig.WantSaid(b, 1, "has removed hostb", args...)
	}
	rig.WantSaid(b, 1, "protects its recovery window", "leave-resource", "r0")
	readable()

	b.Adm("join-resource", "r0", disk, "--force")
	b.WaitFor("has the new data", func() bool { return bytes.Equal(rig.ReadFile(t, disk), later) })
	readable()
	operator.IsFine(c)
}
