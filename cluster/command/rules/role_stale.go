package rules

import (
	"fmt"
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// A forced failover ordinarily loses the lag of a replica that has followed the primary to its end. This file finds the
// failovers for which no such replica answers.

// describeStale fills in Stale and needsConsent. The loss and the sync mode have to be filled in.
func (f *Failover) describeStale(c *status.Context, in FailoverInput) {
	hasAllWrites := f.lossText() == "" && hasSteppedDown(c, f.Old)
	if !slices.Contains(in.Silent, f.Old) || hasAllWrites || f.standbyOf.Active() || f.KeepsConfirmed {
		return
	}
	cause := f.whyStale(c, in)
	f.needsConsent = cause != ""
	if !f.needsConsent || in.MaxLoss != nil {
		return
	}
	f.Stale = fmt.Sprintf("%s can lack more of the writes of %s than an ordinary lag, because %s", c.Host, f.Old, cause)
	if known := f.lossText(); known != "" {
		f.Stale += ". Known to be lost: " + known
	}
}

// StaleRemedy tells how to avoid the loss that Stale describes, or how to limit it.
func (f Failover) StaleRemedy() string {
	switch {
	case f.backupHint != "":
		return f.backupHint
	case len(f.Lacks) > 0 || f.Unlogged: // no limit allows those losses
		return "bring " + f.Old + " back"
	}
	return "bring " + f.Old + " back, or state the loss that you accept with --max-loss"
}

// whyStale tells why the host of c cannot get the writes of the old primary up to its failure; "" if it can.
func (f *Failover) whyStale(c *status.Context, in FailoverInput) string {
	hasFollowed := func(m string) bool {
		supplies := member.Read(c.Tree, c.Resource(), m).Allows(member.Supply)
		return m != f.Old && in.answers(c, m) && supplies && f.whyBehind(c, m) == ""
	}
	switch {
	case len(f.Lacks) > 0:
		return "it lacks a volume"
	case f.Unlogged:
		return f.Old + " may have written without a log"
	case slices.ContainsFunc(status.Members(c.Tree, c.Res), hasFollowed):
		return ""
	}
	return f.whyBehind(c, c.Host)
}

// whyBehind tells why a member has not fetched the log of the old primary up to its failure; "" if it has.
func (f *Failover) whyBehind(c *status.Context, m string) string {
	t, r := c.Tree, c.Resource()
	fetches := schema.Connect.Of(r, m).Read(t)
	lastHeartbeat, heard := schema.Time.Of(f.Old).Lookup(t)
	switchedAfterwards := fetches.Stamp > lastHeartbeat
	pausedAfterwards := switchedAfterwards && f.Lost == 0
	absence := absenceOf(c, m, f.Old)
	switch {
	case member.Read(t, r, m).Has(member.Outdated):
		return "it needs a resync"
	case !fetches.V && !pausedAfterwards:
		return "its fetching is paused"
	case heard && switchedAfterwards && f.Lost > 0:
		return "its fetching was resumed only after the last heartbeat of " + f.Old
	case absence == status.WasDown:
		return "its marsd was down while " + f.Old + " may have written"
	case absence == status.WasCutOff && f.Lost > 0:
		return "it was cut off while " + f.Old + " wrote"
	}
	return ""
}

// absenceOf tells why a member has missed the last heartbeat of the old primary; "" if it has not. Of another node, only
// a later start of its marsd is known.
func absenceOf(c *status.Context, m, old string) status.Absence {
	lastHeartbeat, heard := schema.Time.Of(old).Lookup(c.Tree)
	if heard && schema.Alive.Of(m).Read(c.Tree).Stamp > lastHeartbeat {
		return status.WasDown
	}
	if m == c.Node {
		return c.Contact(old).Missed
	}
	return ""
}
