package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in auto*.go has the commands that set up automatic failover.

// SetAutoFailover changes the settings of a resource, and waits until the holder of the primary role has applied them.
// It always writes the link, because only later failovers count as flapping.
func SetAutoFailover(ctx context.Context, s *control.Session, c rules.FailoverChange) error {
	old := schema.AutoFailover.Of(s.Res).Get(s.Tree)
	old.MinCopies = failover.ChosenMinCopies(s.Tree, s.Res)
	return storeAutoSettings(ctx, s, c, old, func() ([]string, error) {
		return s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges)
	})
}

// replaceHolder sets all options of automatic failover at once. Its caller has just heard all reachable nodes.
func replaceHolder(ctx context.Context, s *control.Session, set schema.FailoverSettings, silent []string) error {
	return storeAutoSettings(ctx, s, rules.FailoverChangeTo(set), schema.FailoverSettings{}, func() ([]string, error) { return silent, nil })
}

func storeAutoSettings(ctx context.Context, s *control.Session, c rules.FailoverChange, old schema.FailoverSettings, findSilent func() ([]string, error)) error {
	link := schema.AutoFailover.Of(s.Res)
	set, err := c.ApplyTo(old)
	if err != nil {
		return err
	}
	set, noSpare := rules.SettleMinCopies(s.Tree, s.Res, schema.SyncMode.Of(s.Res).Get(s.Tree), set)
	batch := []change.Op{change.Set(link.To(set))}
	limits := failover.Limits(change.After(s.Tree, batch...), s.Res)
	if set.Enabled() {
		if err := checkEnabling(s, findSilent); err != nil {
			return err
		}
		if err := cmp.Or(noSpare, checkLimits(s, c, limits)); err != nil {
			return err
		}
	}
	if err := s.Apply(batch); err != nil {
		return err
	}
	if err := awaitApplied(ctx, s); err != nil {
		return err
	}
	for _, line := range describeCosts(set, limits) {
		s.Inform("%s: %s", s.Res, line)
	}
	if set.Enabled() {
		tellUnfollowed(s, s.Res)
	}
	return nil
}

func checkEnabling(s *control.Session, findSilent func() ([]string, error)) error {
	c := s.Status()
	if failover.IsAutomatic(c.Tree, s.Res) {
		return nil
	}
	if len(schema.Voters.Get(c.Tree).Nodes) == 0 {
		return refusal.New("marsadm set-voters NODE NODE NODE; one of them needs no disks", "the cluster has no voters")
	}
	silent, err := findSilent()
	if err != nil {
		return err
	}
	return rules.CheckFailoverMembers(s.Status(), symlinktree.Members(s.Tree, s.Res), silent, s.Force)
}

// checkLimits refuses options that do not fit the members or the sync mode.
func checkLimits(s *control.Session, c rules.FailoverChange, l schema.RoleLimits) error {
	members := trust.FullMembers(s.Tree, s.Res)
	for _, m := range c.To {
		if !slices.Contains(members, m) {
			return refusal.NotFound.New("choose from: "+rules.Words(members), "--to names %q, which is no member that can be primary", m)
		}
	}
	toSync := fmt.Sprintf("marsadm set-sync-mode %s sync", s.Res)
	switch {
	case l.Sync == 0 && l.MaxLoss == 0:
		return refusal.New("add --max-loss=5s; or, to lose no flushed write: "+toSync,
			"a failover loses writes in asynchronous and semi-synchronous mode, so these need --max-loss")
	case c.MinCopies == nil || *c.MinCopies == 1:
	case l.Sync == 0:
		return refusal.New(toSync, "--min-copies needs synchronous mode")
	default:
		if err := rules.CheckMinCopies(s.Tree, s.Res, l.MinCopies); err != nil {
			return err
		}
	}
	if l.Sync > 0 && c.MaxLoss != nil {
		s.Warn("%s is in synchronous mode: --max-loss applies only in asynchronous and semi-synchronous mode", s.Res)
	}
	if len(members) < 2 {
		s.Warn("%s has no other member to fail over to", s.Res)
	}
	return nil
}

// awaitApplied waits until the role record has the settings, unless no member can apply them now.
func awaitApplied(ctx context.Context, s *control.Session) error {
	if s.NoWait {
		return nil
	}
	set, began := schema.AutoFailover.Of(s.Res).Read(s.Tree), s.Env.Clock()
	return s.AwaitChecked(ctx, "the primary has applied the settings", func(t *symlinktree.Snapshot) (bool, string, error) {
		r := failover.RoleRecord(t, s.Res, symlinktree.Members(t, s.Res))
		actor := schema.Primary.Of(s.Res).Get(t)
		switch {
		case r.Settings >= set.Stamp, !r.Active() && !set.V.Enabled():
			return true, "", nil
		case r.HeldBy(r.Holder):
			actor = r.Holder
		case !set.V.Enabled(): // each member can end a released record
			actor = s.Host
		case !rules.Serves(t, s.Res, actor):
			s.Inform("%s: the settings count when the resource has a primary", s.Res)
			return true, "", nil
		}
		if _, err := s.Tree.Rescan(schema.HostStatusDir.Of(actor).Path); err != nil {
			return false, "", err
		}
		if !s.Status().Contact(actor).Within(2 * status.FreshAge) {
			s.Warn("%s does not answer: the limits and the fence of %s change when it is back, or after a failover", actor, s.Res)
			return true, "", nil
		}
		if schema.FailoverState.Of(s.Res, actor).Get(t).NoQuorum && s.Env.Clock().Sub(began) > status.FreshAge {
			return false, "", refusal.New(failover.QuorumHint, "the settings are stored, but not in force: the voters do not answer %s", actor)
		}
		return false, "no answer from " + actor, nil
	})
}

// describeCosts tells what a failover loses, and when the application waits.
func describeCosts(set schema.FailoverSettings, l schema.RoleLimits) []string {
	sw := set.Switch
	if sw == schema.FailoverOff && l.Sync > 0 {
		return []string{"without automatic failover, a primary in synchronous mode does not continue alone: each FLUSH waits for the other members"}
	} else if sw == schema.FailoverOff {
		return nil
	}
	loss := fmt.Sprintf("the writes of at most %s", l.MaxLoss)
	alone := fmt.Sprintf("a standby that lags by %s, or is unreachable for %s, is dropped; without a standby nothing fails over",
		failover.MaxLag(l, set), failover.DropAfter(l, set))
	if l.Sync > 0 {
		loss = "no flushed write"
		alone = fmt.Sprintf("a FLUSH waits for a standby, unless the standby is unreachable or stalls for %s; "+
			"without a standby the primary continues alone, and nothing fails over (--min-copies=2 waits instead)", failover.DropAfter(l, set))
	}
	if l.MinCopies > 1 {
		alone = fmt.Sprintf("each FLUSH waits until %d members have its writes, also after a failover", l.MinCopies)
	}
	failover := fmt.Sprintf("a standby is promoted when the primary has been unreachable for %s, and the failover loses %s", l.After, loss)
	if sw == schema.FailoverPause {
		failover = "no failover starts by itself; marsadm failover on a standby loses " + loss
	}
	return []string{failover, alone,
		"without a majority of the voters, the application waits as soon as a standby fails or lags, or marsd restarts"}
}
