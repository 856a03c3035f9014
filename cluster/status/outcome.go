package status

import (
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Outcome tells what has become of a problem that status does not find any more. That alone does not show that it is
// solved: the node that had it may be unreachable, another finding may hide it, or its resource may be gone.
type Outcome struct {
	Kind  OutcomeKind
	Cause string // of OutcomeUnknown and OutcomeDeleted; it continues "because"
}

// OutcomeKind is the type of an Outcome.
type OutcomeKind int

// The kinds of outcomes.
const (
	OutcomeSolved  OutcomeKind = iota // its end was observed
	OutcomeLasts                      // it still exists, and status reports it in other words or as part of another problem
	OutcomeUnknown                    // this node cannot observe it now
	OutcomeDeleted                    // the resource, the replica or the node that had it is gone
)

// OutcomeFunc is the type of Context.OutcomeOf.
type OutcomeFunc func(resource, host, condition string, age time.Duration) Outcome

// splitConditions are the conditions that stand for a split brain.
var splitConditions = []*Condition{CondSplitBrain, condSplitBrainEmpty, condSplitBrainNoPrimary, condSplitBrainSilent, CondSplitBrainRejoins}

// OutcomeOf is the only place that decides how a problem ends, for the event log and for notifications. The problem was
// a condition about host, and is known to have existed age ago. resource is empty for a problem of a whole node.
func (c *Context) OutcomeOf(resource, host, condition string, age time.Duration) Outcome {
	c = c.about(resource, c.Host)
	if c.Silent(c.Node) || c.TreeFault(c.Node) != "" {
		return Outcome{OutcomeUnknown, c.Node + " has no current state of the cluster"}
	}
	if cause := c.deletionSince(host, age); cause != "" {
		return Outcome{OutcomeDeleted, cause}
	}
	if lostContact.Has(condition) { // the problem is the silence itself
		if c.Silent(host) {
			return Outcome{Kind: OutcomeLasts}
		}
		return Outcome{Kind: OutcomeSolved}
	}
	if resource != "" && slices.ContainsFunc(Members(c.Tree, resource), c.measured().awaitsFirstContact) {
		return Outcome{Kind: OutcomeLasts} // marsd has just started, and does not judge that member yet
	}
	witnesses := []string{host}
	lasts := false
	if resource != "" {
		witnesses = append(witnesses, c.Designated()) // the state of a replica is judged against that of its primary
		isSplit := Condition{Name: condition}.Is(splitConditions...) && c.Split().Found
		if isSplit {
			witnesses = append(witnesses, Members(c.Tree, resource)...)
		}
		isHidden := hiddenByCause.Has(condition) && c.hidesReplication(host)
		lasts = isSplit || isHidden || (PassingLag.Has(condition) && c.stillLags(host))
	}
	for _, witness := range witnesses {
		if cause := c.whyUnobserved(witness); cause != "" {
			return Outcome{OutcomeUnknown, cause}
		}
	}
	if lasts {
		return Outcome{Kind: OutcomeLasts}
	}
	return Outcome{Kind: OutcomeSolved}
}

// deletionSince tells whether the resource, its replica on host, or host itself was deleted within age; "" if not. A
// resource or a replica of the same name can exist again.
func (c *Context) deletionSince(host string, age time.Duration) string {
	if schema.Address.Of(host).Read(c.Tree).Deleted {
		return host + " has left the cluster"
	}
	if c.Res == "" {
		return ""
	}
	r := c.Resource()
	isRecent := func(s symlinktree.Stamp) bool { return c.Age(s) < age }
	deleted := schema.Deleted.Of(r).Read(c.Tree)
	wasDeleted := deleted.State == schema.Present && isRecent(deleted.Stamp)
	if wasDeleted || !Exists(c.Tree, c.Res) || schema.Deleting.Of(r).Exists(c.Tree) {
		return "the resource was deleted"
	}
	disk := schema.Disk.Of(r, host).Read(c.Tree)
	if disk.Deleted && isRecent(disk.Stamp) {
		return "the replica on " + host + " was removed"
	}
	return ""
}

// whyUnobserved tells why the links of a node may not show its present state; "" if they do, or if it is no node.
func (c *Context) whyUnobserved(host string) string {
	switch {
	case !slices.Contains(Hosts(c.Tree), host):
		return ""
	case c.TreeFault(host) != "":
		return host + " cannot publish its state"
	case c.Contact(host).Ended:
		return "marsd is stopped on " + host
	case c.Silent(host):
		return host + " is unreachable"
	}
	return ""
}

// stillLags reports whether the replica on host is beyond a warning limit. A finding about the cause hides the lag.
func (c *Context) stillLags(host string) bool {
	amounts := c.Amounts(host)
	rest := amounts.FetchRest()
	lag, _ := c.Lag(host, "fetch")
	if c.replayDelay(host) == 0 { // a delayed replay lags on purpose
		replayLag, _ := c.Lag(host, "replay")
		lag = max(lag, replayLag)
		rest += amounts.ReplayRest()
	}
	limits := c.ResourceLimits()
	return rest > 0 && max(limits.Lag.Rising(lag-c.batchDelay(host)), limits.Rest.Rising(float64(rest))) > Info
}

// hidesReplication reports whether status says nothing about the sync, fetch and replay on host, because it has found
// something graver there.
func (c *Context) hidesReplication(host string) bool {
	view := c.about(c.Res, host)
	x := newFinder(view, view.Report(host))
	x.find()
	return !x.hasReplication
}
