package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// link is a path and its value. The tests write links in the order of their lists, which gives them their stamps.
type link struct{ path, value string }

func linkTo(path, value string) link { return link{path, value} }

var (
	memberA  = linkTo(schema.Disk.Of("r", "a").Path, "/dev/a")
	memberB  = linkTo(schema.Disk.Of("r", "b").Path, "/dev/b")
	leftA    = linkTo(memberA.path, symlinktree.Deleted)
	leavingA = linkTo(schema.Leaving.Of("r", "a").To(schema.Ending{Node: "a"}))
)

func TestHasEndToFinish(t *testing.T) {
	var (
		leavingByB = linkTo(schema.Leaving.Of("r", "a").To(schema.Ending{Node: "b"}))
		cancelled  = linkTo(schema.Attach.Of("r", "a").To(true))
		deleting   = linkTo(schema.Deleting.Of("r").To(schema.Ending{Node: "a"}))
		deleted    = linkTo(schema.Deleted.Of("r").To(10))
		primary    = linkTo(schema.Primary.Of("r").To("b"))
		backup     = linkTo(schema.Backup.Of("a").Path, "1")
	)
	for name, c := range map[string]struct {
		links []link
		want  bool
	}{
		"a member":                      {[]link{memberA}, false},
		"an announced leave":            {[]link{memberA, leavingA}, false},
		"a decided leave":               {[]link{memberA, leavingA, leftA}, true},
		"a cancelled leave":             {[]link{memberA, leavingA, cancelled}, true},
		"the command of another node":   {[]link{memberA, leavingByB, leftA}, false},
		"an announced deletion":         {[]link{memberA, deleting}, false},
		"a decided deletion":            {[]link{memberA, deleting, deleted}, true},
		"a complete deletion":           {[]link{deleted}, false},
		"remains":                       {[]link{primary, deleted}, true},
		"remains seen by a backup node": {[]link{backup, primary, deleted}, false},
	} {
		node := newNode(t)
		write(t, node, c.links...)
		if got := hasEndToFinish(node.Tree, "r", "a"); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// The link that decides a leave wakes marsd, which gives marsadm time to finish its own command.
func TestKilledLeaveIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		write(t, node, memberA, memberB, leavingA)
		go Run(t.Context(), node.Tree, []*Controller{finishEnds(node)})
		expectAfter := func(d time.Duration, unfinished bool) {
			t.Helper()
			synctest.Sleep(d)
			if _, exists := node.Tree.Get(leavingA.path); exists != unfinished {
				t.Errorf("the leave is unfinished: %v, want %v", exists, unfinished)
			}
		}
		expectAfter(time.Minute, true)
		write(t, node, leftA)
		expectAfter(finishDelay-1, true)
		expectAfter(1, false)
	})
}
