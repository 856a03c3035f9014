package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file checks P30: while status has no problems, each wish holds in fact. The facts come from the machines, their
// disks and the file server, and not from what the nodes publish about themselves.

const (
	noticeTime = 20 * time.Second // in which status has to notice a fault
	excuseTime = 2 * time.Minute  // for which a wish can be on its way while no drained node is off
)

// calmWatch is the state of that check.
type calmWatch struct {
	faults    int // of the model, at the last step
	steps     int
	lastFault time.Duration
}

// brokenPolicy is a key that does not hold in fact.
type brokenPolicy struct {
	res       symlinktree.Resource
	key, fact string
}

// checkCalm runs after each step: status has a problem, or lists each wish that does not hold. It lets no time pass just
// after a fault, so that the next steps still meet that. The nodes take turns.
func (m *model) checkCalm() {
	if m.calm.faults != m.faults {
		m.calm.faults = m.faults
		m.calm.lastFault = m.w.now()
	}
	if !m.anyFault() || m.w.now()-m.calm.lastFault > noticeTime {
		m.calm.steps++
		m.demandTruth("calm", noticeTime, true, m.w.nodes[m.calm.steps%len(m.w.nodes)])
	}
}

// checkExcuses: each listed wish comes to hold, or becomes a problem. Only a drained node that is off excuses it longer.
func (m *model) checkExcuses() {
	m.demandTruth("calm", noticeTime, true, m.w.nodes...)
	drainedIsOff := slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.drained(n) && m.faulty(n) })
	m.demandTruth("excuse", excuseTime, drainedIsOff, m.w.nodes...)
}

// demandTruth waits until none of the nodes conceals a broken wish.
func (m *model) demandTruth(rule string, timeout time.Duration, listSuffices bool, nodes ...*node) {
	if !m.scenario.drawsCluster() || m.running() > 0 {
		return
	}
	end := m.w.now() + timeout
	for _, n := range nodes {
		for m.works(n) && !m.faulty(n) && !m.w.failed() {
			concealed := m.concealedPolicies(n, listSuffices)
			if len(concealed) == 0 {
				break
			}
			if m.w.now() > end {
				m.w.violation(rule, "status on %s has no problems, but %+v", n.name, concealed)
			}
			m.pass(timeout / 10)
		}
	}
}

// works reports whether marsd runs on a node of the cluster.
func (m *model) works(n *node) bool {
	return n.snapshot() != nil && !m.machines[n].stopped && !m.machines[n].removed
}

// concealedPolicies returns the broken wishes beside which status on a node has no problems.
func (m *model) concealedPolicies(n *node, listSuffices bool) []brokenPolicy {
	broken := m.brokenPolicies(n.snapshot())
	if len(broken) == 0 {
		return nil
	}
	m.demanded["broken wish"]++
	var report status.Summary
	_, text := n.marsadm(2*time.Second, "status", "--json")
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&report); err != nil {
		m.w.violation("calm", "status fails on %s: %s", n.name, text)
	}
	// The warning of a failed apply can last for the whole scenario, and must not end this check.
	if slices.ContainsFunc(report.Problems, func(p status.Problem) bool { return p.Condition != "command-unfinished" }) {
		return nil
	}
	return slices.DeleteFunc(broken, func(b brokenPolicy) bool {
		isListed := slices.ContainsFunc(report.UnmetWishes, func(w status.WishReport) bool { return w.Resource == string(b.res) && w.Key == b.key })
		return isListed && listSuffices
	})
}

// brokenPolicies compares the wishes of a tree with the facts.
func (m *model) brokenPolicies(t *symlinktree.Snapshot) (list []brokenPolicy) {
	for _, voter := range schema.Voters.Get(t).Nodes {
		if !m.works(m.w.named(voter)) {
			list = append(list, brokenPolicy{"", "voters", voter + " does not run in the cluster"})
		}
	}
	for _, r := range symlinktree.Resources(t) {
		if schema.Size.Of(r).Exists(t) {
			list = append(list, m.brokenPoliciesOf(t, r)...)
		}
	}
	return list
}

func (m *model) brokenPoliciesOf(t *symlinktree.Snapshot, r symlinktree.Resource) (list []brokenPolicy) {
	demand := func(key string, holds bool, format string, args ...any) {
		if !holds {
			list = append(list, brokenPolicy{r, key, fmt.Sprintf(format, args...)})
		}
	}
	holders := lists.Filter(m.w.nodes, func(n *node) bool {
		have, err := n.readReplicaOf(r)
		return m.works(n) && err == nil && len(have.data) > 0
	})
	sites := map[string]bool{}
	for _, n := range holders {
		sites[n.site()] = true
	}
	policy := schema.WantedCopies.Of(r).Get(t)
	demand("settings", !schema.Unconfigured.Of(r).Exists(t), "no command sets them")
	demand("copies", len(holders) >= policy.Copies, "%d running nodes have its disks", len(holders))
	if policy.Spread == "site" && len(holders) >= policy.Copies {
		demand("spread", len(sites) >= policy.Copies, "its disks are at %v", slices.Sorted(maps.Keys(sites)))
	}
	if mode := schema.SyncMode.Of(r).Get(t); mode.Members > 0 {
		demand("sync-mode", len(holders) > mode.Members, "%d running nodes have its disks", len(holders))
	}
	if schema.AutoFailover.Of(r).Get(t).Switch == schema.FailoverOn {
		demand("auto-failover", len(holders) > 1, "no second running node has its disks")
	}
	if r != res { // the model opens neither the past nor the archive of the others
		return list
	}
	if want := schema.WantedRetention.Of(r).Get(t); want.Keep > 0 {
		keeps := func(n *node) bool {
			return m.store(n) != nil && snapshot.RecoveryWindowOf(m.store(n)).Timeline().Policy.Keep >= want.Keep
		}
		demand("retention", slices.ContainsFunc(holders, keeps), "no running node keeps %v", want.Keep)
	}
	serverIsSound := m.mendServer == nil && len(m.spoiled) == 0 // an idle writer notices neither
	if schema.WantedArchive.Of(r).Get(t).Keep > 0 && serverIsSound {
		demand("archive", slices.ContainsFunc(holders, m.hasStoredPointInTime), "the target has no moment of a running writer")
	}
	return list
}

// hasStoredPointInTime reports whether a node archives the resource, and the file server has a moment of it.
func (m *model) hasStoredPointInTime(n *node) bool {
	a := m.openTarget(archiveTarget)
	if a == nil || !n.archives() {
		return false
	}
	return slices.ContainsFunc(a.Chains, func(c *archive.Chain) bool { return c.Host == n.name && len(c.Spans()) > 0 })
}

// policyMutants has the scenario and the rule that notice each mistake of mutants.Product about wishes.
var policyMutants = map[string]struct{ scenario, rule string }{
	"removed-voter-counts":  {"calm-removed-voter", "calm"},
	"drained-writer-counts": {"calm-drained-writer", "calm"},
	"drained-copy-counts":   {"calm-drained-copy", "calm"},
	"killed-apply-goes-on":  {"calm-killed-apply", "excuse"},
}
