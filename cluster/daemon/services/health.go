package services

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"mars/cluster/model/service"
	"mars/cluster/plan"
)

// mountTestInterval is the time between two tests of healthy file systems.
const mountTestInterval = 5 * time.Second

// health applies one policy to the tests of all parts of a service: a fault counts when it has lasted for Target.After.
// The runner calls its methods under its lock.
type health struct {
	tests        Tests
	requests     func() requestState
	addressFault func() string

	mounts, check    monitor
	checked          string // the program and the invocations of the units to which the findings of check belong
	restarted        bool   // a failure has caused the last start, and the health check has not passed since
	network, address faultTimer
	networkFailedAt  time.Time   // when a fault of the network has last been found lasting
	lacksNetwork     atomic.Bool // the health check cannot reach the virtual IP then
}

func newHealth(tests Tests, requests func() requestState, addressFault func() string) *health {
	h := &health{tests: tests, requests: requests, addressFault: addressFault}
	h.mounts.test = h.testMounts
	h.mounts.interval = func(Target) time.Duration { return mountTestInterval }
	h.check.test = h.runCheck
	h.check.interval = func(t Target) time.Duration { return t.Wish.Check.Every }
	return h
}

// notify sets the function that a new result calls.
func (h *health) notify(changed func()) {
	h.mounts.changed = changed
	h.check.changed = changed
}

// inheritPass tells that the health check has succeeded under the previous marsd. It precedes the first look.
func (h *health) inheritPass() { h.check.hasPassed = true }

// reset forgets what was found about the parts that a start or a stop replaces.
func (h *health) reset() {
	h.mounts.reset()
	h.check.reset()
	h.address = faultTimer{}
}

// noteStart tells whether a failure has caused the start of the units, by marsd or by systemd.
func (h *health) noteStart(followsFailure bool) { h.restarted = followsFailure }

// wait returns when the tests have ended. Their context has to end first.
func (h *health) wait() {
	h.mounts.wg.Wait()
	h.check.wg.Wait()
}

// assess follows a look. It runs the tests of the parts that are up until ctx ends, and returns all results.
func (h *health) assess(ctx context.Context, t Target, s plan.ServiceState) (result plan.ServiceHealth) {
	h.network.note(s.NetworkFault, false)
	h.lacksNetwork.Store(s.LacksNetwork)
	result.Network = h.network.fault(t.After)
	if result.Network.Lasts {
		h.networkFailedAt = time.Now()
	}
	result.NetworkSettles = s.NetworkFault == "" && time.Since(h.networkFailedAt) < t.After

	h.address.note(h.addressFault(), s.NetworkFault != "")
	result.Address = h.address.fault(t.After)

	if s.Mounted {
		found := h.mounts.follow(ctx, t)
		result.Filesystem = found.timer.fault(t.After)
		result.Full = found.last.full
	} else {
		h.mounts.reset()
	}

	if s.AllUp && t.Wish.Check.Name != "" {
		found := h.followCheck(ctx, t, s.Invocations)
		h.restarted = h.restarted && !found.hasPassed
		result.Check = h.checkFault(t, found)
		result.CheckPending = !found.hasPassed && !found.last.unusable
		result.NotReady = found.outage.fault(service.NotReadyLimit).Lasts
	} else {
		h.check.reset()
	}
	return result
}

// checkFault tells whether a failure of the health check counts. Before the first success the application can be in its
// crash recovery, which a restart would begin again. So only a restart that has not helped has a limit then.
func (h *health) checkFault(t Target, found findings) plan.ServiceFault {
	switch {
	case found.hasPassed:
		return found.timer.fault(t.After)
	case h.restarted:
		return found.timer.fault(t.Wish.Check.RestartTimeout)
	}
	return plan.ServiceFault{Text: found.timer.text}
}

// followCheck runs the health check. Each start of a unit, by anyone, discards its findings.
func (h *health) followCheck(ctx context.Context, t Target, invocations string) findings {
	checked := t.Wish.Check.Name + " " + invocations
	if h.checked != "" && h.checked != checked {
		h.check.reset()
	}
	h.checked = checked
	return h.check.follow(ctx, t)
}

// testMounts needs no excuse for a frozen file system, which answers this test. One that keeps its device busy is slow,
// and does not hang.
func (h *health) testMounts(ctx context.Context, _ Target) verdict {
	var found MountHealth
	seen := watchRequests(h.requests, func() { found = h.tests.TestMounts(ctx) })
	return verdict{fault: found.Fault, full: found.Full, excused: found.Hangs && (seen.held || seen.progressed)}
}

func (h *health) runCheck(ctx context.Context, t Target) verdict {
	var err error
	seen := watchRequests(h.requests, func() { err = h.tests.Check(ctx, t) })
	switch {
	case err == nil:
		return verdict{}
	case errors.Is(err, service.ErrCheckUnusable):
		return verdict{unusable: true}
	case errors.Is(err, service.ErrNotReady):
		return verdict{fault: err.Error(), notReady: true}
	}
	excused := seen.held || h.lacksNetwork.Load() || h.tests.IsFrozen(ctx)
	return verdict{fault: err.Error(), excused: excused}
}
