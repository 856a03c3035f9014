package sim

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/resync"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/testkit/crashfs"
)

// This file has the acts of the step "crowd". Each begins and ends with members that are up to date.

// playAct plays "absence:FAULT:TROUBLE", "site" or "slow-disk".
func (x *crowd) playAct(act string) {
	x.w.note("ACT %s", act)
	switch words := strings.Split(act, ":"); {
	case act == "site":
		x.loseSite()
	case act == "slow-disk":
		x.slowDisk()
	case len(words) == 3 && words[0] == "absence" && troubles[words[2]] != nil:
		x.absence(words[1], troubles[words[2]])
	default:
		x.w.violation("scenario", "unknown act %q", act)
	}
	x.demanded["crowd "+act]++
}

// cast gives the three members their parts in an act.
type cast struct{ primary, stays, leaves *node }

// gather makes one node the primary of all resources, and returns the parts.
func (x *crowd) gather() cast {
	primary := x.tenants[0].leader
	for _, t := range x.tenants {
		x.promote(t, primary, "primary")
	}
	others := lists.Filter(x.holders, func(n *node) bool { return n != primary })
	return cast{primary, others[0], others[1]}
}

// promote moves the primary role of a resource by a command.
func (x *crowd) promote(t *tenant, to *node, verb string) {
	if t.leader == to {
		return
	}
	x.must(to, t, verb)
	t.leader = to
	x.awaitDevice(t)
}

func (x *crowd) awaitDevice(t *tenant) {
	if !x.watchUntil(settleTime, func() bool { return x.served(t) != nil }) && !x.w.failed() {
		x.w.violation("P28-command", "%s gets no device on %s: %s", t.name, t.leader.name, x.explain(t))
	}
}

// troubles are the events that hit the first resync of a member that has returned. Each reports whether it has lost a
// write, so that an administrator has to resolve a split brain.
var troubles = map[string]func(x *crowd, c cast, syncing *tenant) (splits bool){
	"none": func(*crowd, cast, *tenant) bool { return false },
	"kill": func(x *crowd, c cast, _ *tenant) bool {
		x.breakMachine("crash", c.leaves)
		return false
	},
	"power-cut": func(x *crowd, c cast, _ *tenant) bool {
		x.breakMachine("power-loss", c.leaves)
		return false
	},
	"kill-primary": func(x *crowd, c cast, _ *tenant) bool {
		x.breakMachine("crash", c.primary)
		return false
	},
	"handover": func(x *crowd, c cast, syncing *tenant) bool {
		x.promote(syncing, c.stays, "primary")
		return false
	},
	"failover": func(x *crowd, c cast, _ *tenant) bool {
		x.failOverAll(c.primary, c.stays)
		return false
	},
	"lossy-failover": func(x *crowd, c cast, syncing *tenant) bool {
		kept := slices.Clone(syncing.content)
		x.must(c.stays, syncing, "pause-fetch")
		x.must(c.leaves, syncing, "pause-fetch") // it gets the write only with the copied blocks
		x.watch(time.Second)
		x.write(syncing, crowdChanged)
		syncing.content = kept
		x.failOverAll(c.primary, c.stays)
		x.write(syncing, crowdWrite) // otherwise the advice would go back to the old primary, which loses nothing
		x.must(c.leaves, syncing, "resume-fetch")
		return true
	},
}

func (x *crowd) failOverAll(lost, to *node) {
	x.breakMachine("power-off", lost)
	for _, t := range x.tenants {
		x.promote(t, to, "failover")
	}
}

// absence lets a member miss more log of each resource than the nodes can keep. Its pre-resync snapshots do not fit
// together. Meanwhile it is the primary of a further resource as soon as that is up to date, whose logs need room, too.
func (x *crowd) absence(fault string, trouble func(*crowd, cast, *tenant) bool) {
	c := x.gather()
	away := x.tenants[1:]
	neighbour := x.tenants[0] // it misses no write
	for _, t := range away {
		for _, source := range []*node{c.primary, c.stays} {
			x.must(source, t, "set-resource-traffic-limit", "sync", "256K") // so that resyncs overlap, and a trouble meets them
		}
	}
	x.breakMachine(fault, c.leaves)
	x.outdate(away, c.leaves)
	x.expectUpToDate("the writes of an absence", c.primary, c.stays)
	x.mend()

	var syncing *tenant
	begun := x.watchUntil(crowdRecovery, func() bool {
		syncing = x.halfSynced(away, c.leaves)
		return syncing != nil
	})
	if !begun && !x.w.failed() {
		x.w.violation("P28-return", "%s begins no resync: %s", c.leaves.name, x.explain(away[0]))
	}
	if x.w.failed() {
		return
	}
	splits := trouble(x, c, syncing)
	x.mend()
	if !splits {
		x.checkResync = func() { x.checkCompared([]*tenant{syncing}, c.leaves) }
		defer func() { x.checkResync = nil }()
	}
	x.keepWriting(neighbour, c.leaves, away)
	if splits {
		x.recoverByAdvice()
		return
	}
	x.recoverWithout("an absence")
	x.checkCompared(away, c.leaves)
}

// outdate writes to some resources until the primary has deleted a log of each that an absent member needs.
func (x *crowd) outdate(list []*tenant, absent *node) {
	for round := 0; !x.w.failed(); round++ {
		current := lists.Filter(list, func(t *tenant) bool {
			return !member.Read(t.leader.snapshot(), t.name, absent.name).Has(member.Outdated)
		})
		if len(current) == 0 {
			return
		}
		if round*crowdChanged > 3*crowdRoot {
			x.w.violation("P28-others", "%s keeps its logs for %s: %s", current[0].name, absent.name, x.explain(current[0]))
		}
		for _, t := range current {
			x.write(t, crowdChanged)
		}
	}
}

// halfSynced returns a resource of which a member has copied some of the changed blocks; nil if there is none.
func (x *crowd) halfSynced(list []*tenant, n *node) *tenant {
	for _, t := range list {
		done := schema.VerifyStatus.Of(t.name, n.name).Get(n.snapshot())
		if x.state(t, n).Disk() == member.Copying && done.Different > 0 {
			return t
		}
	}
	return nil
}

// keepWriting makes a node the primary of a resource, which is written for as long as the node resyncs others.
func (x *crowd) keepWriting(t *tenant, n *node, syncing []*tenant) {
	if !x.watchUntil(crowdRecovery, func() bool { return x.upToDate(t, n) }) {
		return // the recovery reports it
	}
	x.promote(t, n, "primary")
	lags := func(other *tenant) bool { return !x.upToDate(other, n) }
	for range 6 {
		if slices.ContainsFunc(syncing, lags) {
			x.write(t, crowdChanged/2)
			x.watch(2 * time.Second)
		}
	}
}

// checkCompared: no resync has compared much more than the changed blocks.
func (x *crowd) checkCompared(list []*tenant, n *node) {
	for _, t := range list {
		done := schema.VerifyStatus.Of(t.name, n.name).Get(n.snapshot())
		if compared := (done.Same + done.Different) * resync.VerifyUnit; compared > 2*crowdChanged && !x.w.failed() {
			x.w.violation("P25", "the resync of %s on %s has compared %d bytes, of which %d have changed", t.name, n.name, compared, crowdChanged)
		}
	}
}

// loseSite lets a member that lags by many logs take over when the two others are lost. It reuses the numbers of these
// logs, and writes more than its /mars holds.
func (x *crowd) loseSite() {
	c := x.gather()
	t := x.tenants[0]
	kept := slices.Clone(t.content)
	x.must(c.leaves, t, "pause-fetch")
	x.watch(time.Second)
	for range 24 { // the successor will rotate at 1 MiB, so its logs of these numbers exceed crowdRoot
		x.write(t, crowdWrite)
		x.must(c.primary, t, "log-rotate")
	}
	t.content = kept
	x.watch(5 * time.Second)
	x.breakMachine("power-off", c.stays)
	x.failOverAll(c.primary, c.leaves)
	for range 2 * crowdRoot / crowdChanged {
		x.write(t, crowdChanged)
	}
	x.recoverByAdvice()
}

// slowDisk lets clients write twice the size of /mars, faster than the disk of the primary takes it.
func (x *crowd) slowDisk() {
	t := x.tenants[0]
	disk := schema.Disk.Of(t.name, t.leader.name).Get(t.leader.snapshot())
	const rate = 384 << 10 // bytes per second
	var busyUntil atomic.Int64
	delay := func(op crashfs.Op) {
		now := int64(x.w.now())
		busyUntil.Store(max(busyUntil.Load(), now) + int64(op.Len)*int64(time.Second)/rate)
		time.Sleep(time.Duration(busyUntil.Load() - now))
	}
	end := t.leader.files().Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: disk, Delay: delay})
	for range 2 * crowdRoot / crowdChanged {
		x.write(t, crowdChanged)
	}
	end()
	x.recoverWithout("a slow disk")
}
