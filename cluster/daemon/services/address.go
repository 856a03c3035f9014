package services

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"mars/cluster/daemon/fencing"
	"mars/internal/sys/wait"
)

// renewInterval is the time between two renewals of a virtual IP. A renewal also restores one that another program has
// removed.
const renewInterval = 500 * time.Millisecond

// addressKeeper gives the virtual IP of a service the lifetime that the fencing enforcer permits. The kernel then
// removes the address when the lease expires, even if marsd is frozen or dead.
type addressKeeper struct {
	network      Network
	guard        *fencing.Enforcer
	restartLease func() time.Time // see PartConfig
	endRestart   func()           // see PartConfig
	changed      func()           // wakes the worker
	due          chan struct{}

	mu        sync.Mutex
	address   netip.Prefix // invalid: none is held
	isSet     bool         // it has got a lifetime since hold
	permanent bool         // its last lifetime was Forever
	fault     string
}

func newAddressKeeper(n Network, g *fencing.Enforcer, restartLease func() time.Time, endRestart, changed func()) *addressKeeper {
	return &addressKeeper{
		network: n, guard: g, restartLease: restartLease, endRestart: sync.OnceFunc(endRestart),
		changed: changed, due: make(chan struct{}, 1),
	}
}

func (k *addressKeeper) hold(address netip.Prefix) {
	k.mu.Lock()
	k.address = address
	k.isSet = false
	k.mu.Unlock()
	k.renew()
	wait.TrySend(k.due)
	k.changed()
}

// take is like hold, but waits until the node has the virtual IP, which can need a lease.
func (k *addressKeeper) take(ctx context.Context, address netip.Prefix) error {
	k.hold(address)
	for {
		k.mu.Lock()
		isSet, fault := k.isSet, k.fault
		k.mu.Unlock()
		switch {
		case isSet:
			return nil
		case fault != "":
			return errors.New(fault)
		}
		if err := wait.Sleep(ctx, renewInterval/5); err != nil {
			return err
		}
	}
}

func (k *addressKeeper) release() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.address = netip.Prefix{}
	k.fault = ""
	return k.drop()
}

func (k *addressKeeper) state() (held netip.Prefix, fault string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.address, k.fault
}

// lastFault returns why the last renewal has failed; "" if it has not.
func (k *addressKeeper) lastFault() string {
	_, fault := k.state()
	return fault
}

// run ends with a renewal, which has to last until the next marsd holds the virtual IP.
func (k *addressKeeper) run(ctx context.Context) {
	defer k.renew()
	for ctx.Err() == nil {
		rightChanged := k.guard.RightChanged()
		var next <-chan time.Time
		if held := k.renew(); held {
			next = time.After(renewInterval)
		}
		select {
		case <-ctx.Done():
		case <-k.due:
		case <-rightChanged:
		case <-next:
		}
	}
}

func (k *addressKeeper) renew() (held bool) {
	restartEnd := k.restartLease()
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.address.IsValid() {
		return false
	}
	k.fault = ""
	if err := k.follow(k.guard.Rules(), restartEnd); err != nil {
		k.fault = err.Error()
	}
	return true
}

// follow applies the rules of the fencing enforcer to the virtual IP. The caller holds mu.
func (k *addressKeeper) follow(rules fencing.Rules, restartEnd time.Time) error {
	if rules.Deposed || k.guard.Fence.Raised() {
		return k.drop()
	}
	if !rules.NeedsLease {
		return k.set(Forever)
	}
	now := k.guard.Now()
	if restartEnd.After(rules.LeaseEnd) {
		if err := k.network.NoteRestart(restartEnd.Sub(now)); err == nil { // else the next marsd would not know of it
			rules.LeaseEnd = restartEnd
		}
	}
	rest := rules.LeaseEnd.Sub(now).Truncate(time.Second)
	switch {
	case rules.Leased(now) && rest > 0:
		return k.set(rest)
	case k.permanent:
		return k.set(time.Second) // the first lease grant of a new standby can still come in time
	}
	return nil
}

func (k *addressKeeper) set(lifetime time.Duration) error {
	if err := k.network.SetAddress(k.address, lifetime); err != nil {
		return err
	}
	k.isSet = true
	k.permanent = lifetime == Forever
	k.endRestart()
	return nil
}

func (k *addressKeeper) drop() error {
	k.permanent = false
	if err := k.network.DropAddress(); err != nil {
		return err
	}
	k.endRestart()
	return nil
}
