package failover

import (
	"strings"
	"testing"

	"mars/logfile"
	"mars/symlinktree"
)

// written is a tree whose links, "PATH=VALUE" below resource r0, were written in this order.
type written []string

func (w written) Entry(path string) (e symlinktree.Entry, ok bool) {
	for i, link := range w {
		if name, value, _ := strings.Cut(link, "="); "resource-r0/"+name == path {
			e, ok = symlinktree.Entry{Path: path, Value: value, Stamp: symlinktree.Stamp(i + 1)}, true
		}
	}
	return e, ok
}

func (w written) Get(path string) (string, bool) {
	e, ok := w.Entry(path)
	return e.Value, ok
}

func TestAccepted(t *testing.T) {
	const (
		on, off = "todo-b/connect=1", "todo-b/connect=0"
		b, last = "primary=b", "userspace/last-primary=b"
		accept  = "todo-b/accept-loss=log-000000004-a,100"
	)
	foreign, own := logfile.Name{Seq: 4, Host: "a"}, logfile.Name{Seq: 5, Host: "b"}
	for _, c := range []struct {
		name    string
		tree    written
		current logfile.Name
		want    bool
	}{
		{"failover", written{on, b, last, accept}, foreign, true},
		{"handover", written{on, b, last}, foreign, false},
		{"the link of an earlier failover", written{on, accept, b, last}, foreign, false},
		{"another member was designated since", written{on, b, accept, "primary=c"}, foreign, false},
		{"the host has begun a log", written{on, b, last, accept}, own, false},
		{"an old primary goes back to its own log", written{on, b, "todo-b/accept-loss=log-000000005-b,7"}, own, true},
		{"the link is deleted", written{on, b, "todo-b/accept-loss=" + symlinktree.Deleted}, foreign, false},
		{"primary --force of a released version", written{off, b, last}, foreign, true},
		{"ln -sfn while fetch is paused", written{off, "userspace/last-primary=a", b}, foreign, false},
		{"the same on a former primary", written{last, off, b}, foreign, false},
		{"fetch is paused during a handover", written{b, last, off}, foreign, false},
	} {
		if _, got := Accepted(c.tree, "r0", "b", c.current); got != c.want {
			t.Errorf("%s: accepted is %v, want %v", c.name, got, c.want)
		}
	}
}
