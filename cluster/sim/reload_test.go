package sim

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/export"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/format/schema"
)

// addReloads gives a third of all seeds one or two reloads, mostly of the first primary.
func (s *schedule) addReloads() {
	r := rand.New(rand.NewPCG(s.seed, 0x72656c6f))
	if r.IntN(3) > 0 {
		return
	}
	for range 1 + r.IntN(2) {
		e := s.draw(r)
		e.kind = reload
		if r.IntN(2) == 0 {
			e.node = 0
		}
		s.events = append(s.events, e)
	}
}

// HandOver returns what an export gives to the next marsd. The connection of the application is a real socket, so that
// marsd sees when the application has gone, and the application sees when marsd has closed it.
func (s *session) HandOver(ctx context.Context) []nbd.Handed {
	list := []nbd.Handed{{Kind: nbdproto.HandedListener}}
	late := s.Stop(ctx) != nil // a request hangs: the connection is closed
	s.mu.Lock()
	inUse := s.dropped
	s.dropped = false
	s.mu.Unlock()
	if late || !inUse {
		return list
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		panic(err)
	}
	s.inc.client.Store(os.NewFile(uintptr(pair[0]), "application"))
	return append(list, nbd.Handed{Kind: nbdproto.HandedClient, Socket: os.NewFile(uintptr(pair[1]), "nbd")})
}

// Resume tells the application of the last marsd that it is served again.
func (s *session) Resume(list []nbd.Handed) error {
	for _, h := range list {
		if h.Kind == nbdproto.HandedClient && unix.Send(int(h.Socket.Fd()), []byte{1}, unix.MSG_NOSIGNAL) == nil {
			s.mu.Lock()
			s.inUse = true
			s.mu.Unlock()
		}
	}
	return nil
}

func (s *session) wasDropped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropped
}

// reloadPause is the longest pause of an application after the next marsd has started, if its disks work. It is less
// than the time that a starting node waits for silent members: a primary with clients does not wait for them.
const reloadPause = 2 * time.Second

// reload replaces marsd on n by its successor. An application that uses the device has to be served again (P14). pass
// carries the sockets from one to the other.
func (w *world) reload(n *node, pass func(export.Handed) export.Handed) {
	old := n.life()
	if old == nil || old.isDead() || old.stopping.Load() {
		w.note("%s is down: no reload", n.name)
		return
	}
	began, x := w.now(), n.serving()
	old.node.HandOver()
	if !w.halt(n) {
		old.client.Load().Close()
		return
	}
	client := old.client.Load()
	defer client.Close()
	handed := pass(old.node.Handed())
	n.inherited.Store(&handed)
	w.start(n)
	next := n.life()
	excused := func() bool {
		return next == nil || n.life() != next || next.isDead() || next.stopping.Load() || n.get(schema.Disk.Of(res, n.name).Path) == "" || w.diskFaultSince(n, began)
	}
	if client == nil {
		if x != nil && x.wasDropped() && !excused() {
			w.violation("P14", "the reload of %s has not handed its application over", n.name)
		}
		return
	}
	for end := w.now() + reloadPause; w.wait(20 * time.Millisecond); {
		switch got, _, err := unix.Recvfrom(int(client.Fd()), make([]byte, 1), unix.MSG_DONTWAIT); {
		case got > 0:
			w.note("the application on %s goes on after the reload", n.name)
		case excused():
		case err == nil:
			w.violation("P14", "the reload of %s has disconnected its application", n.name)
		case w.now() > end:
			w.violation("P14", "the application on %s still waits %v after the reload", n.name, reloadPause)
		default:
			continue
		}
		return
	}
}

// unchanged passes the sockets as marsd does.
func unchanged(h export.Handed) export.Handed { return h }

// takeInherited returns Config.Inherited for the next marsd.
func (n *node) takeInherited() export.Handed {
	if h := n.inherited.Swap(nil); h != nil {
		return *h
	}
	return nil
}

// diskFaultSince reports whether a disk of n has been full or faulty since then. After a failure, marsd waits a moment
// before it tries again.
func (w *world) diskFaultSince(n *node, then time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return n.full || slices.ContainsFunc(w.allFaults, func(f *fault) bool {
		return f.e.node == n.i && f.until >= then && (f.e.kind == full || f.e.kind == diskError || f.e.kind == syncError)
	})
}

// TestReload: the application of a primary goes on after a reload, also while the other member is down. Negative
// controls: the check detects a marsd that closes the sockets, and one that keeps them and does not serve them.
func TestReload(t *testing.T) {
	once(t)
	t.Parallel()
	var kept export.Handed
	for name, pass := range map[string]func(export.Handed) export.Handed{
		"": unchanged,
		"sockets are closed": func(h export.Handed) export.Handed {
			for _, part := range h[res] {
				part.Socket.Close()
			}
			return nil
		},
		"sockets are not served": func(h export.Handed) export.Handed { kept = h; return nil },
	} {
		s := &schedule{seed: 1, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2)}
		r := run(t, s, options{script: func(w *world) {
			w.until(800 * time.Millisecond)
			w.reload(w.nodes[0], pass)
			w.restart(w.nodes[1], 0, func() { w.reload(w.nodes[0], pass) })
			w.reload(w.nodes[1], pass)
			w.check("after the reloads")
		}})
		if name == "" && len(r.found) > 0 {
			t.Errorf("findings: %v", r.found)
		} else if name != "" && !r.has("P14") {
			t.Errorf("%s: findings %v, want P14", name, r.found)
		}
	}
	for _, part := range kept[res] {
		part.Socket.Close()
	}
}
