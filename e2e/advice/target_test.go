//go:build e2e

package advice

import (
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestAdviceTargetDiffers: a node has set its target while the share was not mounted.
func TestAdviceTargetDiffers(t *testing.T) {
	c, a, b, third := rig.AdvisedThree(t)
	c.ServeWeb()
	target := a.Path("share")
	a.Adm("set-target", "t", target)
	third.Adm("set-target", "t", target)
	b.Adm("wait-cluster")
	rig.Tool(t, "mv", target, target+".real")
	rig.WantSaid(b, 0, "another directory", "set-target", "t", target)
	b.Adm("set-archive", "r0", "t", "7d")
	b.Adm("set-archive-wish", "r0", "t", "7d")
	b.Adm("archive", "wait", "r0")
	showsProblem(a, "target-differs")
	var action string
	operator.Finds(a, "target-differs", func(p operator.Advice) bool {
		action = p.Next
		return true
	})

	rig.Tool(t, "mv", target, target+".hidden") // the effect asks for the mount first
	rig.Tool(t, "mv", target+".real", target)
	operator.Do(c, a, action)
	a.WaitFor("can restore from the share", func() bool {
		_, _, code := a.Try("restore", "t", a.Path("restored"), "--dry-run")
		return code == 0
	})
	a.WaitFor("reports at most the moments that the share lacks", func() bool {
		return !slices.ContainsFunc(operator.Problems(a), func(p operator.Advice) bool { return p.Condition != "archive-gap" })
	})
}

// TestAdviceUnsharedTarget: the nodes have different directories at one path on purpose.
func TestAdviceUnsharedTarget(t *testing.T) {
	_, a, b := advisedPair(t, 4*rig.MiB)
	target := a.Path("local")
	a.Adm("set-target", "t", target)
	rig.Tool(t, "mv", target, target+".of-a")
	b.Adm("set-target", "t", target)
	b.Adm("set-archive-wish", "r0", "t", "7d")
	isNoted := func() bool { return strings.Contains(b.Adm("status"), "--unshared") }
	b.WaitFor("tells of the other directory", isNoted)

	b.Adm("set-target", "t", "t", "--unshared")
	b.Adm("set-target", "t", target) // automation repeats its command
	b.WaitFor("accepts the other directory", func() bool { return !isNoted() })
}
