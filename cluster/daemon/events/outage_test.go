package events

import (
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/internal/testkit/memtree"
)

// The old primary is heard again at the failover, which was decided a second ago. The outage still includes its silence.
func TestOutageOfPrimaryThatIsBack(t *testing.T) {
	const never = -1
	for name, c := range map[string]struct {
		silentFrom, silentUntil time.Duration // ago
		want                    time.Duration
	}{
		"it is just back":              {time.Minute, time.Second, time.Minute},
		"this node has started since":  {never, time.Second, loss.Unknown},
		"its silence has ended before": {time.Hour, time.Minute, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			tree := memtree.Tree{"actual-a/time": "1000.000000000", "actual-a/alive": "1"}
			view := &status.Context{Tree: tree, Node: "b", Res: "r", Now: 1000e9}
			p := promotion{from: "a"}
			p.silentUntil = time.Now().Add(-c.silentUntil)
			if c.silentFrom != never {
				p.silentFrom = time.Now().Add(-c.silentFrom)
			}
			if got := p.outageUntil(view, view.Now, time.Second); got != c.want {
				t.Errorf("%s: the outage is %v, want %v", name, got, c.want)
			}
		})
	}
}

// The marsd of the old primary has run for a moment, a minute ago, and has served nothing. That has not ended the outage.
func TestOutageOfPrimaryThatKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree := memtree.Tree{"actual-a/time": "1000.000000000", "resource-r/actual-a/if-on": "0"}
		view := &status.Context{Tree: tree, Node: "b", Res: "r", Now: 1060e9}
		p := promotion{from: "a"}
		p.silentFrom = time.Now().Add(-time.Hour)
		p.silentUntil = time.Now().Add(-time.Minute)
		if got := p.outageUntil(view, view.Now, time.Second); got != time.Hour {
			t.Errorf("the outage is %v, want an hour", got)
		}
	})
}
