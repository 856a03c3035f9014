// Package autoops has the commands that set up automatic failover.
package autoops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/auto"
	"mars/cluster/internal/state/buildtag"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Upper limits of the settings.
const (
	maxAfter   = 10 * time.Minute
	maxMaxLoss = 24 * time.Hour
)

// Change has the arguments of set-auto-failover. A nil value keeps the present one.
type Change struct {
	Switch         schema.FailoverSwitch
	MaxLoss, After *time.Duration
	To             []string // empty, but not nil: all members
	MinCopies      *int
}

// SetAutoFailover changes the settings of a resource, and waits until the holder of the role has applied them. It always
// writes the link, because only later takeovers count as flapping.
func SetAutoFailover(ctx context.Context, s *control.Session, c Change) error {
	link := schema.AutoFailover.Of(s.Res)
	set, err := c.applyTo(link.Get(s.Tree))
	if err != nil {
		return err
	}
	batch := []change.Op{change.Set(link.To(set))}
	limits := auto.Limits(change.After(s.Tree, batch...), s.Res)
	if set.Enabled() {
		if err := checkEnabling(ctx, s); err != nil {
			return err
		}
		if err := c.checkLimits(s, limits); err != nil {
			return err
		}
	}
	if err := s.Apply(batch); err != nil {
		return err
	}
	if err := awaitApplied(ctx, s); err != nil {
		return err
	}
	for _, line := range describeCosts(set.Switch, limits) {
		s.Inform("%s: %s", s.Res, line)
	}
	return nil
}

// applyTo returns the changed settings, or refuses a value that is out of range.
func (c Change) applyTo(set schema.FailoverSettings) (schema.FailoverSettings, error) {
	set.Switch, set.Flapped = c.Switch, false
	if c.MaxLoss != nil {
		if set.MaxLoss = *c.MaxLoss; set.MaxLoss < auto.MinMaxLoss || set.MaxLoss > maxMaxLoss {
			return set, refusal.Usage("--max-loss must be from %s to %.0fh; mode sync loses no flushed write", auto.MinMaxLoss, maxMaxLoss.Hours())
		}
	}
	if c.After != nil {
		if set.After = *c.After; set.After < auto.MinAfter || set.After > maxAfter {
			return set, refusal.Usage("--after must be from %s to %.0fm", auto.MinAfter, maxAfter.Minutes())
		}
	}
	if c.MinCopies != nil {
		if set.MinCopies = *c.MinCopies; set.MinCopies < 1 {
			return set, refusal.Usage("--min-copies counts the primary, so it must be at least 1")
		} else if set.MinCopies == 1 {
			set.MinCopies = 0 // one form of the default, because the holder drops its standbys for new limits
		}
	}
	if c.To != nil {
		set.To = slices.Compact(slices.Sorted(slices.Values(c.To)))
	}
	return set, nil
}

// checkEnabling refuses to give a resource a role record that one of its members would not obey.
func checkEnabling(ctx context.Context, s *control.Session) error {
	c := s.Status()
	if auto.Enabled(c.Tree, s.Res) {
		return nil
	}
	if len(schema.Voters.Get(c.Tree).Nodes) == 0 {
		return refusal.New("marsadm set-voters NODE NODE NODE; one of them needs no disks", "the cluster has no voters")
	}
	silent, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges)
	if err != nil {
		return err
	}
	c = s.Status()
	if split := status.DetectSplit(c.Tree, c.Res); split.Found {
		return refusal.New("marsadm why "+c.Res, "there is a split brain between %s and %s", split.Host1, split.Host2)
	}
	for _, m := range status.Members(c.Tree, c.Res) {
		switch {
		case trust.IsBackup(c.Tree, m):
		case !buildtag.Supports(c.Tree, m, schema.FailsOver):
			return refusal.New("upgrade and start marsd on "+m, "the release on %s has no automatic failover", m)
		case (c.Silent(m) || slices.Contains(silent, m)) && !s.Force:
			return refusal.New("bring it back; or use --force, and do not make it primary before it has contact again",
				"%s is silent, so it would not learn of the setting", m)
		}
	}
	return nil
}

// checkLimits refuses options that do not fit the members or the sync mode.
func (c Change) checkLimits(s *control.Session, l schema.RoleLimits) error {
	members := slices.DeleteFunc(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return trust.IsBackup(s.Tree, m) })
	for _, m := range c.To {
		if !slices.Contains(members, m) {
			return refusal.NotFound.New("choose from: "+rules.Words(members), "--to names %q, which is no member that can be primary", m)
		}
	}
	toSync := fmt.Sprintf("marsadm set-sync-mode %s sync", s.Res)
	switch {
	case l.Sync == 0 && l.MaxLoss == 0:
		return refusal.New("add --max-loss=5s; or, to lose no flushed write: "+toSync,
			"a takeover loses writes in the modes async and near, so they need --max-loss")
	case c.MinCopies == nil || *c.MinCopies == 1:
	case l.Sync == 0:
		return refusal.New(toSync, "--min-copies needs mode sync")
	case l.MinCopies > len(members):
		return refusal.New("marsadm join-resource on another node first",
			"no FLUSH would be answered: --min-copies is %d, but the members are %s", l.MinCopies, rules.Words(members))
	}
	if l.Sync > 0 && c.MaxLoss != nil {
		s.Warn("%s is in mode sync: --max-loss counts only in the modes async and near", s.Res)
	}
	if len(members) < 2 {
		s.Warn("%s has no other member that could take over", s.Res)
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
		r := auto.Record(t, s.Res, symlinktree.Members(t, s.Res))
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
			s.Warn("%s does not answer: the limits and the fence of %s change when it is back, or after a takeover", actor, s.Res)
			return true, "", nil
		}
		if schema.FailoverState.Of(s.Res, actor).Get(t).NoQuorum && s.Env.Clock().Sub(began) > status.FreshAge {
			return false, "", refusal.New(auto.QuorumHint, "the settings are stored, but not in force: the voters do not answer %s", actor)
		}
		return false, "no answer from " + actor, nil
	})
}

// describeCosts tells what a takeover loses, and when the application waits.
func describeCosts(sw schema.FailoverSwitch, l schema.RoleLimits) []string {
	if sw == schema.FailoverOff && l.Sync > 0 {
		return []string{"without automatic failover, mode sync does not continue alone: each FLUSH waits for the other members"}
	} else if sw == schema.FailoverOff {
		return nil
	}
	loss := fmt.Sprintf("the writes of at most %s", l.MaxLoss)
	alone := fmt.Sprintf("a standby that lags by %s, or is silent for %s, is dropped; without a standby nothing fails over",
		auto.MaxLag(l), auto.DropAfter(l))
	if l.Sync > 0 {
		loss = "no flushed write"
		alone = fmt.Sprintf("if a standby fails, a FLUSH waits for about %s; without a standby mode sync continues alone, "+
			"and nothing fails over (--min-copies=2 waits instead)", auto.DropAfter(l))
	}
	if l.MinCopies > 1 {
		alone = fmt.Sprintf("each FLUSH waits until %d members have its writes, also after a takeover", l.MinCopies)
	}
	takeover := fmt.Sprintf("a standby takes over after %s of silence, and loses %s", l.After, loss)
	if sw == schema.FailoverPause {
		takeover = "no takeover starts by itself; marsadm failover on a standby loses " + loss
	}
	return []string{takeover, alone,
		"without a majority of the voters, the application waits as soon as a standby fails or lags, or marsd restarts"}
}
