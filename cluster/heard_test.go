package cluster

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"mars/cluster/daemon"
	"mars/internal/format/value"
	"mars/symlinktree"
)

// The link "heard" of a node tells how recent its knowledge of the others is. It must not advance while only the peers
// can connect, and not the node itself.
func TestHeardLink(t *testing.T) { fakeTime(t, testHeardLink) }

func testHeardLink(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	var later atomic.Int64
	var deaf atomic.Bool
	for _, n := range nodes {
		n.cfg.Now = func() time.Time { return time.Now().Add(time.Duration(later.Load())) }
	}
	dial := b.cfg.Network.Dial
	b.cfg.Network.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if deaf.Load() {
			return nil, errors.New("no route")
		}
		return dial(ctx, network, addr)
	}
	stamp := func(path string) symlinktree.Stamp {
		s, _ := value.ParseStamp(a.get(path))
		return s
	}
	a.start()
	b.start()
	b.await("has a heartbeat of a", func() bool { return b.get("actual-a/time") != "" })
	a.await("has a heartbeat of b", func() bool { return a.get("actual-b/time") != "" })
	b.stop()

	deaf.Store(true)
	b.start()
	later.Store(int64(2 * daemon.HeardStep))
	a.put("userspace/word", "1")
	said := symlinktree.Stamp(time.Now().Add(2 * daemon.HeardStep).UnixNano())
	a.put("local-a/trigger", "3")
	a.await("has a heartbeat of b", func() bool { return stamp("actual-b/time") > said && stamp("actual-b/heard") > 0 })
	if at := stamp("actual-b/heard"); at >= said {
		t.Errorf("b has received nothing since %v, but claims to be up to date until %v", said, at)
	}

	deaf.Store(false)
	b.awaitLink("userspace/word", "1")
	a.await("sees that b is up to date", func() bool {
		a.put("local-a/trigger", "3")
		return stamp("actual-b/heard") > said
	})
}
