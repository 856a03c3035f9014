package nbd

import (
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/latency"
	"mars/internal/sys/nbdclient"
)

// pacedMemory delays the answers to large writes.
type pacedMemory struct {
	*hookBackend
	hold time.Duration
}

func (p *pacedMemory) HoldBack(op *Op) time.Duration {
	if op.Len < 4096 {
		return 0
	}
	return p.hold
}

// A backend that paces clients delays only the answer of a write. The write itself, and later requests on the same
// connection, are not delayed. FUA still makes the write durable.
func TestPacedBackend(t *testing.T) {
	var synced atomic.Int32
	b := &pacedMemory{hold: time.Second}
	b.hookBackend = &hookBackend{Memory: NewMemory(1 << 20), sync: func(done func(error)) { synced.Add(1); done(nil) }}
	ts := startServer(t, Config{}, Export{Name: "disk", Backend: b})
	r := ts.rawGo("disk", false)
	large, small := make([]byte, 4096), make([]byte, 512)
	large[0] = 7
	for i, flags := range []uint16{0, nbdproto.CmdFlagFUA} {
		began := time.Now()
		check(t, r.Send(append(nbdclient.RequestHeader(nbdproto.CmdWrite, flags, 1, 0, 4096), large...)))
		check(t, r.Send(append(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, 2, 8192, 512), small...)))
		reply(t, r, 2, 0)
		var p [1]byte
		check(t, b.ReadAt(p[:], 0))
		if p[0] != 7 {
			t.Error("the large write was not carried out before its delayed answer")
		}
		if n := ts.InFlight("disk"); n != 1 {
			t.Errorf("%d requests in flight, want only the large write", n)
		}
		reply(t, r, 1, 0)
		if took := time.Since(began); took < b.hold || int(synced.Load()) != i {
			t.Errorf("flags %d: answered after %v and %d syncs, want at least %v and %d syncs", flags, took, synced.Load(), b.hold, i)
		}
	}
	inStep(t, r)
	writes, flushes, ok := ts.Latency("disk")
	late := func(c latency.Counts) (n uint64) {
		for i, bound := range latency.Bounds {
			if bound >= b.hold {
				n += c.Ranges[i]
			}
		}
		return n + c.Ranges[len(latency.Bounds)]
	}
	if !ok || late(writes) != 1 || writes.Sum < b.hold || late(flushes) != 1 || flushes.Sum < b.hold {
		t.Errorf("latency of writes %+v, flushes %+v: want one delayed answer of each", writes, flushes)
	}
}
