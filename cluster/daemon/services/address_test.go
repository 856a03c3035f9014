package services

import (
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/fencing"
)

// fakeNetwork lets a virtual IP expire as the kernel does.
type fakeNetwork struct {
	Network
	noteErr error
	mu      sync.Mutex
	expires time.Time
}

const century = 100 * 365 * 24 * time.Hour

func (n *fakeNetwork) SetAddress(_ netip.Prefix, lifetime time.Duration) error {
	if lifetime == Forever {
		lifetime = century
	}
	return n.expireIn(lifetime)
}

func (n *fakeNetwork) DropAddress() error { return n.expireIn(0) }

func (n *fakeNetwork) NoteRestart(time.Duration) error { return n.noteErr }

func (n *fakeNetwork) expireIn(d time.Duration) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expires = time.Now().Add(d)
	return nil
}

func (n *fakeNetwork) expect(t *testing.T, when string, want time.Duration) {
	t.Helper()
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	if got := max(0, time.Until(n.expires)); got != want {
		t.Errorf("%s the address lasts %v, want %v", when, got, want)
	}
}

var testAddress = netip.MustParsePrefix("192.0.2.10/24")

func leaseOf(d time.Duration) fencing.Rules {
	return fencing.Rules{NeedsLease: true, LeaseEnd: time.Now().Add(d)}
}

func TestAddressFollowsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		g := &fencing.Enforcer{Now: time.Now}
		k := newAddressKeeper(n, g, func() time.Time { return time.Time{} }, func() {}, func() {})
		go k.run(t.Context())
		k.hold(testAddress)
		n.expect(t, "without a standby", century)

		g.Set(fencing.Rules{NeedsLease: true})
		n.expect(t, "before the first promise", time.Second)
		g.Set(leaseOf(4400 * time.Millisecond))
		time.Sleep(renewInterval)
		n.expect(t, "under a lease", 3*time.Second)
		time.Sleep(4 * time.Second)
		n.expect(t, "after the lease", 0)

		g.Set(fencing.Rules{})
		n.expect(t, "after the standby was dropped", century)
		g.Set(fencing.Rules{Deposed: true})
		n.expect(t, "on a deposed node", 0)

		if err := k.release(); err != nil {
			t.Fatal(err)
		}
		g.Set(fencing.Rules{})
		n.expect(t, "after a stop", 0)
	})
}

func TestAddressOutlastsRestartButNotFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		g := &fencing.Enforcer{Now: time.Now}
		g.Set(leaseOf(4 * time.Second))
		k := newAddressKeeper(n, g, func() time.Time { return time.Now().Add(54 * time.Second) }, func() {}, func() {})
		k.hold(testAddress)
		n.expect(t, "in a restart", 54*time.Second)
		n.noteErr = syscall.ENOSPC
		k.renew()
		n.expect(t, "without a record of the restart", 4*time.Second)
		if err := g.Fence.Raise(1); err != nil {
			t.Fatal(err)
		}
		k.renew()
		n.expect(t, "behind a fence", 0)
	})
}

func TestRestartEndsWithFirstLifetime(t *testing.T) {
	g := &fencing.Enforcer{Now: time.Now}
	g.Set(fencing.Rules{NeedsLease: true})
	ended := false
	k := newAddressKeeper(new(fakeNetwork), g, func() time.Time { return time.Time{} }, func() { ended = true }, func() {})
	k.hold(testAddress)
	if ended {
		t.Error("the restart has ended without a lease")
	}
	g.Set(leaseOf(time.Hour))
	k.renew()
	if !ended {
		t.Error("the restart lasts under a lease")
	}
}

// A unit that binds to the virtual IP must not start before the node has that.
func TestTakeWaitsForLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		g := &fencing.Enforcer{Now: time.Now}
		g.Set(fencing.Rules{NeedsLease: true})
		k := newAddressKeeper(n, g, func() time.Time { return time.Time{} }, func() {}, func() {})
		go k.run(t.Context())
		time.AfterFunc(time.Minute, func() { g.Set(leaseOf(time.Hour)) })
		began := time.Now()
		if err := k.take(t.Context(), testAddress); err != nil || time.Since(began) < time.Minute {
			t.Errorf("take has ended after %v with %v", time.Since(began), err)
		}
	})
}
