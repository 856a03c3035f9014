package cluster

import (
	"testing"

	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

func TestSiteGetsChangedBlocksOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		length   int // of each write
		cIsFirst bool
	}{
		"whole granules":              {length: device.DefaultGranule},
		"small writes":                {length: 16 << 10},
		"the later name begins first": {length: device.DefaultGranule, cIsFirst: true},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			s := newReplicatedSites(t)
			first, second := s.b, s.c
			if c.cIsFirst {
				first, second = second, first
			}
			base := first.leave()
			second.leave()
			s.writeStripes(0, c.length)
			s.writeStripes(stripe/2, c.length)
			s.rotate()
			changed := int64(2 * size / stripe * c.length)
			s.a.put(schema.TrafficLimit.Of("a", "sync").To(changed >> 10 / 2))
			s.expectOnLine("two resyncs", changed*12/10, func() {
				first.beginResync(base, s.a)
				second.beginResync(base, s.a)
				s.expectEqual(s.b, s.c)
			})
		})
	}
}

// b has begun first, and needs a minute for the first half of the disk, in which c lacks nothing.
func TestResyncOutlastsSlowNeighbour(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for name, hinder := range map[string]func(b *testNode){
		"it has far more to copy": func(*testNode) {},
		"it is paused":            func(b *testNode) { b.put(d0+"todo-b/sync", "0") },
		"it has stopped":          (*testNode).stop,
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			s := newReplicatedSites(t)
			early := s.b.leave()
			s.write(size / 2)
			s.expectEqual(s.c)
			late := s.c.leave()
			write(t, s.dev, size-stripe, s.noise(stripe))
			flush(t, s.dev)
			s.rotate()
			s.a.put(schema.PeerTrafficLimit.Of("a", "sync", "b").To(64))
			s.b.beginResync(early, s.a)
			s.c.awaitLink(d0+"actual-b/is-syncing", "1")
			s.c.beginResync(late, s.a)
			s.c.awaitLink(d0+"actual-c/is-syncing", "1")
			hinder(s.b)
			s.expectEqual(s.c)
			if cursor := s.b.syncCursor(); cursor > size/4 {
				t.Errorf("c has waited until b was at %d", cursor)
			}
		})
	}
}
