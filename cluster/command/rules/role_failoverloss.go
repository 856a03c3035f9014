package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/failover"
	"mars/cluster/model/loss"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// This file computes the data at risk in a forced failover, and refuses losses that the administrator has not accepted.

// describeUnknown fills in the fields about the unreachable members.
func (f *Failover) describeUnknown(c *status.Context, silent []string) {
	t, r := c.Tree, c.Resource()
	f.Unknown = unknownWrites(c, f.Old, silent)
	f.backupHint = backupHint(t, r, c.Host, f.Fetch, silent)
	if !slices.Contains(silent, f.Old) {
		return
	}
	f.Silence = c.Contact(f.Old).Silence.Round(time.Millisecond)
	f.WithSilent = f.Lost - ReachOf(t, r, c.Host, []string{f.Old}).Lost
	mode, ok := schema.SyncModeInForce.Of(r, f.Old).Lookup(t)
	degraded := schema.SyncDegraded.Of(r, f.Old).Get(t)
	f.SyncMode = ok && mode.IsSynchronous()
	getsAll := f.Fuller == "" && !f.Unlogged && len(f.Lacks) == 0 // of what the answering members have
	f.KeepsConfirmed = f.SyncMode && degraded == 0 && getsAll &&
		missingConfirmers(t, r, c.Host, f.Old, silent) < mode.Members
	if f.KeepsConfirmed {
		f.syncDoubt = f.doubtSyncMode(c, silent)
		f.KeepsConfirmed = f.syncDoubt == ""
	}
	f.boundByRecord(t, r, c.Host)
	f.contact = c.EstimateLoss(f.Old, f.Lost, f.LostTime)
	f.res = r
	f.idleClients = schema.FlushedAt.Of(r, f.Old).Exists(t)
	f.idleLease = failover.LeaseExpiry(t, r, f.Old, c.Host).Sub(c.Real)
}

// doubtSyncMode tells why the members that answer can lack a confirmed write, although the last known mode is
// synchronous; "" if they cannot.
func (f *Failover) doubtSyncMode(c *status.Context, silent []string) string {
	isWitnessed := false
	for _, m := range status.Members(c.Tree, c.Res) {
		if m == f.Old || slices.Contains(silent, m) {
			continue
		}
		absence := absenceOf(c, m, f.Old)
		if absence == status.WasDown && !schema.ConfirmsDurably.Of(c.Resource(), m).Get(c.Tree) {
			return fmt.Sprintf("%s may have lost power together with %s, and sync-durable is off", m, f.Old)
		}
		isWitnessed = isWitnessed || absence == ""
	}
	if isWitnessed {
		return ""
	}
	return fmt.Sprintf("%s may have been set to another mode while %s %s", f.Old, c.Host, absenceOf(c, c.Host, f.Old))
}

// describeAttachments notes what the forced failover does to each attachment. The loss has to be filled in.
func (f *Failover) describeAttachments(c *status.Context) {
	t, r := c.Tree, c.Resource()
	for _, o := range remote.Attachments(t, r) {
		fate := "it can become stale, and then its users get errors"
		switch {
		case o.Host == revokedDisklessClient(t, r, c.Host):
			fate = "it is closed by force, and its users get errors"
		case o.Host != c.Host && c.Silent(o.Host):
			fate = fmt.Sprintf("that node is unreachable; if it stays dead: marsadm close-device %s --host=%s --force", r, o.Host)
		case o.State.Stale:
			fate = "it stays stale"
		case f.KeepsFlushed():
			fate = "its users continue after a pause"
		case o.ID == remote.Serving(t, r).Writer:
			fate = "its users continue if none of their flushed writes is lost; otherwise they get errors"
		}
		f.attachments = append(f.attachments, fmt.Sprintf("the device is open on %s: %s", o.Host, fate))
	}
}

// backupHint tells how host gets more than fetch bytes, from a backup node; "" if it cannot. That is no reason to
// refuse a forced failover, because a backup node can claim any position.
func backupHint(t symlinktree.Reader, r symlinktree.Resource, host string, fetch int64, silent []string) string {
	for _, m := range status.Members(t, string(r)) {
		if trust.MaySupply(t, r, m) {
			continue
		}
		trusting := change.After(t, change.Set(schema.PreferredSources.Of(r, host).To([]string{m})))
		if more := ReachOf(trusting, r, host, silent).Fetch - fetch; more > 0 {
			return fmt.Sprintf("the backup node %s reports %s that no member has; if you trust it, run before the failover: "+
				"marsadm set-connect-pref-list %s %s", m, wording.SizeText(more), r, m)
		}
	}
	return ""
}

// timePending reports whether LostTime still includes the time of logs that will be fetched before it is checked.
func (f Failover) timePending() bool { return f.FetchFirst && f.Fetch > 0 && f.Silence > 0 }

// checkLeastLoss refuses, unless forced, to lose writes that a host has which answers.
func checkLeastLoss(t symlinktree.Reader, r symlinktree.Resource, host string, f Failover, in FailoverInput) error {
	force := fmt.Sprintf("; marsadm failover --force %s goes on without them", r)
	oldReinstalled := f.Old != "" && status.LostPrimary(t, r) == f.Old && !slices.Contains(in.Silent, f.Old)
	switch m := f.Fuller; {
	case in.Force:
	case m != "" && !schema.IsAttached.Of(r, m).Get(t):
		return refusal.WouldLoseData.New(fmt.Sprintf("on %s: marsadm up %s, then again", m, r)+force,
			"%s has writes that %s lacks, but its disk is detached", m, host)
	case m != "":
		return refusal.WouldLoseData.New("run it on "+m+force, "%s has writes that %s lacks and cannot fetch", m, host)
	case oldReinstalled && (f.Lost > 0 || f.Unlogged):
		return refusal.WouldLoseData.New(fmt.Sprintf("marsadm why %s tells how to keep them", r)+force,
			"the old disk of %s, which was installed again or restored, may have writes that no other member has", f.Old)
	}
	return nil
}

// checkLoss refuses a forced failover whose loss is above the limit, or cannot be measured in time. nil is no limit.
func checkLoss(r symlinktree.Resource, f Failover, limit *time.Duration) error {
	hint := cmp.Or(f.backupHint, f.acceptHint(r))
	estimate := f.Estimate()
	if f.timePending() { // the next plan has it
		estimate.Announced = min(estimate.Announced, time.Nanosecond)
	}
	charged := estimate.Charged()
	switch {
	case limit == nil, charged >= 0 && charged <= *limit:
		return nil
	case estimate.Announced < 0 || estimate.Announced > *limit:
		return refusal.WouldLoseData.New(hint, "it would lose %s, and the limit is %s", f.lossText(), *limit)
	case estimate.Unseen == loss.Unknown:
		return refusal.WouldLoseData.New(hint, "the loss cannot be measured: this node cannot tell when %s last ran", f.Old)
	}
	return refusal.WouldLoseData.New(hint,
		"it can lose all that %s has written since the last contact, %s ago, and the limit is %s: "+
			"this node was down in that time, or may have been cut off",
		f.Old, f.Silence.Round(time.Second), *limit)
}

// acceptHint tells how to get past a limit of the loss.
func (f Failover) acceptHint(r symlinktree.Resource) string {
	hint := fmt.Sprintf("bring %s back, or accept the loss: marsadm failover %s", OrMissing(f.Old), r)
	if f.needsConsent {
		return hint + " --yes"
	}
	return hint
}

// hasSteppedDown is SteppedDown if this node has seen that state to be the last one.
func hasSteppedDown(c *status.Context, old string) bool {
	return SteppedDown(c.Tree, c.Resource(), old) && c.Contact(old).Missed == ""
}

// SteppedDown reports whether old has been demoted on request, so that it cannot have written since.
func SteppedDown(t symlinktree.Reader, r symlinktree.Resource, old string) bool {
	order, _ := t.Entry(schema.Primary.Of(r).Path)
	return order.Value != old && !schema.IsPrimary.Of(r, old).Get(t) && !schema.LogRecovered.Of(r, old).Is(t, false) &&
		schema.KnownOrder.Of(r, old).Is(t, order.Stamp)
}

// unknownWrites describes the writes that may exist beside those that the tree tells of.
func unknownWrites(c *status.Context, old string, silent []string) (list []string) {
	t, r := c.Tree, c.Resource()
	for _, m := range status.Members(t, c.Res) {
		switch k := c.Contact(m); {
		case m == c.Host:
		case !slices.Contains(silent, m):
			if schema.IsPrimary.Of(r, m).Get(t) && (schema.OpenCount.Of(r, m).Get(t) > 0 || schema.Serving.Of(r, m).Get(t).Writer != 0) {
				list = append(list, fmt.Sprintf("%s still serves its clients: all that they write from now on", m))
			}
		case m == old && hasSteppedDown(c, old):
		case m == old && k.Heard:
			list = append(list, fmt.Sprintf("what %s has written since shortly before its last contact, %s ago",
				m, k.Silence.Round(time.Second)))
		case m == old:
			list = append(list, fmt.Sprintf("all writes of %s: there was no contact so far", m))
		default:
			list = append(list, fmt.Sprintf("whether %s, which does not answer, has more", m))
		}
	}
	return list
}

// missingConfirmers counts the hosts that may have confirmed the last FLUSH of old, and whose logs host does not get. A
// member that has left, or that has begun a full resync, does not have these logs any more. A former member stops
// counting when old has found its confirmed writes on enough others.
func missingConfirmers(t symlinktree.Reader, r symlinktree.Resource, host, old string, silent []string) (n int) {
	counted := schema.SyncMembers.Of(r, old).Get(t)
	for _, m := range hostsWithDisk(t, r) {
		left := schema.Disk.Of(r, m).Read(t).Deleted
		if left && len(counted) > 0 && !slices.Contains(counted, m) {
			continue
		}
		if m == old || m == host {
			continue
		}
		absent := left || slices.Contains(silent, m)
		if absent || !schema.IsAttached.Of(r, m).Get(t) || CheckSynced(t, r, m) != nil {
			n++
		}
	}
	return n
}

// hostsWithDisk returns the members, and the former members of which the tree still has the tombstone.
func hostsWithDisk(t symlinktree.Reader, r symlinktree.Resource) (hosts []string) {
	entries := t.List(r.Dir())
	if all, ok := t.(interface {
		Dir(string) []symlinktree.Entry
	}); ok { // with tombstones
		entries = all.Dir(r.Dir())
	}
	for at := range schema.Disk.Row.In(entries) {
		hosts = append(hosts, at.Host)
	}
	return hosts
}

// KeepsFlushed reports whether a forced failover certainly keeps each write that a FLUSH has confirmed.
func (f Failover) KeepsFlushed() bool {
	losesNothing := f.PreResync == nil && f.Silence > 0 && f.lossText() == "" && len(f.Unknown) == 0
	return f.KeepsConfirmed || losesNothing
}

// lossText describes the known loss.
func (f Failover) lossText() string {
	var parts []string
	if f.Lost > 0 {
		text := fmt.Sprintf("%d bytes of log (%s)", f.Lost, wording.HumanNumber(float64(f.Lost)))
		switch {
		case f.timePending():
			text += ", of a time that is known after the fetch"
		case f.LostTime > 0:
			text += ", written within " + wording.SpanText(max(0.1, f.LostTime.Seconds()))
		}
		parts = append(parts, text)
	}
	if f.Unlogged {
		parts = append(parts, "writes of unknown size that are in no log (emergency mode)")
	}
	if len(f.Lacks) > 0 {
		parts = append(parts, "all of the volume "+strings.Join(VolumeNames(f.Lacks), ", "))
	}
	return strings.Join(parts, ", and ")
}

// Statement describes the data at risk in a forced failover, in lines of text.
func (f Failover) Statement() []string {
	lines := []string{"known loss: none (0 bytes, 0 s)"}
	if text := f.lossText(); text != "" {
		lines[0] = "known loss: " + text
	}
	if f.Restore && f.Lost > 0 && !f.PreResync.Discarded {
		lines = append(lines, "that is an upper limit: marsd first replays the logs that continue the pre-resync snapshot")
	}
	if f.WithSilent > 0 {
		lines = append(lines, wording.SizeText(f.WithSilent)+" of them are on a replica that does not answer")
	}
	if f.backupHint != "" {
		lines = append(lines, f.backupHint)
	}
	for _, text := range f.Unknown {
		lines = append(lines, "unknown: "+text)
	}
	if f.KeepsConfirmed {
		lines = append(lines, "synchronous mode: no write is lost that a FLUSH has confirmed")
	} else if bound := f.standbyOf.Limits.MaxLoss; bound > 0 {
		lines = append(lines, fmt.Sprintf("this node is a standby: all lost writes, also unknown ones, span at most %s", bound))
	} else if f.SyncMode {
		cause := cmp.Or(f.syncDoubt, "a member that confirms is missing")
		lines = append(lines, "synchronous mode: writes that a FLUSH has confirmed can be lost, because "+cause)
	}
	if f.KeepsConfirmed && !f.standbyOf.Active() {
		lines = append(lines, "that holds unless "+f.Old+" has been set to another mode since the last contact")
	}
	if f.KeepsConfirmed && f.idleClients && !f.standbyOf.Active() {
		lines = append(lines, f.idleClientsText())
	}
	if f.forced && f.standbyOf.Active() {
		lines = append(lines, "that holds only if the voters still list this node as a standby; without --force they check that first")
	}
	return append(lines, f.attachments...)
}

// idleClientsText tells whether the idle clients of the NBD port can continue after a failover without voters.
func (f Failover) idleClientsText() string {
	remedy := fmt.Sprintf("If %s has not been set to another sync mode, you can admit them with: marsadm admit-clients %s", f.Old, f.res)
	if f.idleLease > 0 {
		return fmt.Sprintf("idle NBD clients can continue if they reconnect within %s, and are refused afterwards. %s", f.idleLease.Round(time.Second), remedy)
	}
	return "idle NBD clients are refused, because this node has no valid lease for them. " + remedy
}
