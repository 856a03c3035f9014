//go:build e2e

package advice

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceArchive follows the advice for a target that is away or has lost objects, for a damaged or old backup, and for
// an archive that cannot begin.
func TestAdviceArchive(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	target := b.Path("archive")
	set := func() { b.Adm("set-archive", "r0", target, "7d", "--interval=1s") }
	takeAway := func() {
		rig.Tool(t, "mv", target, target+".away")
		c.Cure = func() { rig.Tool(t, "mv", target+".away", target) }
	}
	set()
	b.Adm("archive", "wait", "r0")
	repair(t, c, []trouble{
		{"target away", func() {
			takeAway()
			overwriteWithNoise(a, rig.MiB)
		}, a, []string{"archive-failing", "archive-behind"}},
		{"image removed", func() {
			b.Hand("rm %s/*/*/*.day.*", target)
			b.Adm("archive", "wait", "r0")
			c.Cure = set
		}, a, []string{"archive-gap"}},
		{"backup damaged", func() {
			a.Adm("backup", "r0", a.Path("backup"))
			a.Hand("truncate -s 9 %s/*/*/*.backup.*", a.Path("backup"))
			rig.WantSaid(a, 1, "damaged", "archive", "check", a.Path("backup"))
		}, a, []string{"backup-damaged"}},
		{"backup old", func() {
			a.Adm("backup", "r0", a.Path("backup"), "--max-age=1h")
			link := a.Root() + "/resource-r0/actual-" + a.Name + "/backup"
			text, _ := os.Readlink(link)
			a.Adm("set-link", "--force", regexp.MustCompile(`"to":\d+`).ReplaceAllString(text, fmt.Sprint(`"to":`, time.Now().Add(-2*time.Hour).UnixNano())), link)
		}, a, []string{"backup-old"}},
		{"away before the first image", func() {
			target += "2"
			b.Adm("detach", "r0")
			set()
			takeAway()
			b.Adm("attach", "r0")
		}, a, []string{"archive-behind"}},
	})
}

// TestAdviceArchivePaused: the writer is drained and off, and the backup target has no room for a second archive.
func TestAdviceArchivePaused(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	target := rig.WorkDir(t) + "/target"
	rig.Tool(t, "mkdir", target)
	rig.SmallFS(t, target, 7*rig.MiB)
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.RandomDisk("disk", 4*rig.MiB))
	b.JoinResource(b.Disk("disk", 4*rig.MiB))
	rig.Settle(a, b)
	b.Adm("set-target", "t", target)
	b.Adm("set-archive-wish", "r0", "t", "7d", "--interval=1s")
	b.Adm("archive", "wait", "r0")
	a.Adm("set-target", "t", target)
	a.Adm("wait-cluster")
	rig.WantSaid(a, 5, "archiving pauses until hostb is back", "drain", b.Name)
	b.Stop()
	var action string
	operator.Finds(a, "archive-paused", func(p operator.Advice) bool {
		action = p.Next
		return true
	})

	b.Start()
	operator.Do(c, a, action)
	a.Adm("archive", "wait", "r0")
	operator.IsFine(c)
}
