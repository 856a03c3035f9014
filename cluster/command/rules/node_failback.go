package rules

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// reopenTime is how long marsd may take from discarding a replica to turning its switches on.
const reopenTime = 30 * time.Second

// PlanFailback returns the steps for the resources that need a failback, or that may turn out to need one.
func PlanFailback(c *status.Context, in NodeInput) (steps []NodeStep) {
	for _, res := range Known(c.Tree) {
		one := about(c, res, c.Node)
		if step := PlanReturn(one, in); Unsettled(one, in) != "" {
			step.Err = nil
			steps = append(steps, step)
		} else if !step.IsEmpty() {
			steps = append(steps, step)
		}
	}
	return steps
}

// IsEmpty reports whether a step has nothing to do, and nothing to report.
func (s NodeStep) IsEmpty() bool {
	return s.Target == "" && s.Rejoin == nil && s.Syncing == nil && s.Err == nil
}

// secondaries returns the members of the resource that are not its primary.
func (in NodeInput) secondaries(t symlinktree.Reader, r symlinktree.Resource) []string {
	return lists.Filter(in.Nodes, func(node string) bool { return schema.Disk.Of(r, node).Exists(t) && node != OldPrimary(t, r) })
}

// Unsettled returns what marsd still has to do until the links tell whether the replicas need a rejoin; "" if nothing.
func Unsettled(c *status.Context, in NodeInput) string {
	t, r := c.Tree, c.Resource()
	for _, node := range in.secondaries(t, r) {
		synced := member.Read(t, r, node).SyncCursor()
		known, follows := schema.KnownOrder.Of(r, node).Lookup(t)
		_, byItself := loss.RejoinDue(t, r, node)
		attaches := schema.Attach.Of(r, node).Get(t)
		followsOldPrimary := follows && known < schema.Primary.Of(r).Read(t).Stamp
		switch {
		case checkReplica(t, r, node) != nil:
		case attaches && (!schema.IsAttached.Of(r, node).Get(t) || schema.LogRecovered.Of(r, node).Is(t, false)):
			return node + " has not opened its disk and its logs yet"
		case attaches && (schema.IsPrimary.Of(r, node).Get(t) || followsOldPrimary):
			return node + " does not follow the primary yet"
		case byItself && schema.Rejoin.Of(r, node).Get(t).Problem == "",
			synced.V == 0 && c.Age(synced.Stamp) < reopenTime && HeldBack(t, r, node):
			return node + " rejoins"
		}
	}
	return ""
}

// checkReplica refuses a replica that needs an administrator first.
func checkReplica(t symlinktree.Reader, r symlinktree.Resource, node string) error {
	if member.Read(t, r, node).HasAny(member.LogDamaged, member.OtherDisk) || DiskFails(t, r, node) {
		return refusal.New(fmt.Sprintf("on %s: marsadm why %s", node, r), "%s cannot use its disk or its log", node)
	}
	switch report := schema.Service.Of(r, node).Get(t); {
	case report.State == schema.ServiceStuck:
		return refusal.InUse.New(fmt.Sprintf("marsadm why %s", r), "the service cannot be stopped on %s: %s", node, report.Problem)
	case report.Active: // marsd is about to close the device
		return checkConfirmed(t, r, node)
	}
	// Until a started marsd has read the designation, the count of users can be from before its crash.
	if schema.IsPrimary.Of(r, node).Get(t) && schema.KnownOrder.Of(r, node).Is(t, schema.Primary.Of(r).Read(t).Stamp) {
		return CheckUnused(t, r, node, false)
	}
	return checkConfirmed(t, r, node)
}

// PlanReturn plans the failback of the resource of c.
func PlanReturn(c *status.Context, in NodeInput) NodeStep {
	t, r := c.Tree, c.Resource()
	s := NodeStep{Res: r, Failover: Failover{Old: OldPrimary(t, r), Method: Unchanged}}
	if node := failover.HomeOf(t, r); in.names(node) {
		s.Target, s.Method = node, Handover
	}
	for _, node := range in.secondaries(t, r) {
		if err := checkReplica(t, r, node); err != nil {
			s.Skipped = cmp.Or(s.Skipped, err)
			if node == s.Target {
				s.Target, s.Method = "", Unchanged
			}
		} else if fork, needed := loss.RejoinNeeded(t, r, node); needed {
			s.Rejoin = append(s.Rejoin, node)
			s.Lost = max(s.Lost, fork.Bytes())
			rejoinErr := s.checkRejoin(t, node, fork, in) // it also notes what needs --force
			s.Err = cmp.Or(s.Err, rejoinErr)
		} else if status.Unsynced(t, r, node) != nil && !HeldBack(t, r, node) && Serves(t, r, s.Old) && !in.silent(s.Old) {
			s.Syncing = append(s.Syncing, node)
		}
	}
	if s.IsEmpty() {
		s.Err = s.Skipped
	}
	if s.Lost > 0 {
		s.LostTime = -1
	}
	if s.Err == nil && s.Target != "" && !slices.Contains(s.Rejoin, s.Target) {
		s.Err = checkContent(t, r, s.Target)
	}
	return s
}

// checkRejoin returns why node must not leave its branch, and notes what AdviseForce needs.
func (s *NodeStep) checkRejoin(t symlinktree.Reader, node string, fork loss.Fork, in NodeInput) error {
	r := s.Res
	_, accepted := loss.RejoinDue(t, r, node) // with the limits of automatic failover
	switch {
	case !Serves(t, r, fork.Holder) || in.silent(fork.Holder):
		return refusal.New(fmt.Sprintf("marsadm why %s", r), "%s has to rejoin, and no primary answers", node)
	case fork.Unlogged:
		return refusal.WouldLoseData.New(InvalidateHint(r, node), "%s has writes that %s lacks, and no log to save them from", node, fork.Holder)
	case fork.Bytes() > 0 && !in.Force && !accepted:
		h := history.Read(t, r)
		onlyNew := h.WrittenBeyond(fork.Holder, node) == 0 && !h.HasUnlogged(fork.Holder, node)
		err := refusal.WouldLoseData.New(fmt.Sprintf("marsadm why %s", r),
			"%s has %s of writes that %s lacks", node, wording.SizeText(fork.Bytes()), fork.Holder)
		s.needsForce = cmp.Or(s.needsForce, err)
		s.disputed = s.disputed || onlyNew || failover.HomeOf(t, r) == ""
		return err
	}
	return nil
}

// AdviseForce sets the hints of the steps that need --force. The option applies to all resources, so it is not advised
// while it would discard the only new writes of one of them, or resolve a split brain that no failover has caused.
func AdviseForce(steps []NodeStep, in NodeInput) {
	hint := fmt.Sprintf("to keep them, first take a snapshot on that node; marsadm failback --force %s discards them",
		strings.Join(in.Nodes, ","))
	if i := slices.IndexFunc(steps, func(s NodeStep) bool { return s.disputed }); i >= 0 {
		hint = fmt.Sprintf("first choose the side to keep: marsadm why %s. Then repeat the command", steps[i].Res)
	}
	for _, s := range steps {
		if refused, ok := errors.AsType[*refusal.Error](s.needsForce); ok {
			refused.Hint = hint
		}
	}
}

// InvalidateHint tells how to rejoin a replica by hand.
func InvalidateHint(r symlinktree.Resource, node string) string {
	return fmt.Sprintf("on %s: marsadm why %s; marsadm invalidate %[2]s discards the replica. Then repeat the command", node, r)
}
