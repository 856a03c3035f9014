package rules

import (
	"fmt"
	"slices"

	"mars/cluster/model/desired"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
)

// checkChange refuses a change of an existing resource that can cost data.
func (p *desiredPlanner) checkChange(k *desired.Key, now, want desired.Spec) error {
	switch {
	case k == desired.BlockSize:
		return refusal.New(fmt.Sprintf("marsadm set-block-size %s %s", p.Res, want.Text(k)),
			"it is %s, and another one can make the content unusable", now.Text(k))
	case p.force:
	case k == desired.Retention && policy.ShortensRetention(now.Retention, want.Retention),
		k == desired.Archive && policy.ShortensArchive(now.Archive, want.Archive):
		return refusal.WouldLoseData.New("--force accepts that", "%s keeps less than the present %s", want.Text(k), now.Text(k))
	}
	return nil
}

// checkValues checks the keys of a resource that change, for the members that it will have.
func (p *desiredPlanner) checkValues(now, want desired.Spec, members []string) {
	keys, r := now.Differing(want), p.Resource()
	sparesStay := now.TakesDefaultMinCopies() && now.SyncMode == want.SyncMode && now.Copies.Copies <= want.Copies.Copies
	if want.TakesDefaultMinCopies() && !sparesStay && want.SyncMode.Members < len(members) {
		p.check(r, desired.AutoFailover.Name, CheckSpareCopy(want.SyncMode, len(members), desired.MinCopiesSyntax))
	}
	if slices.Contains(keys, desired.SyncMode) && !slices.Contains(keys, desired.AutoFailover) {
		keys = append(keys, desired.AutoFailover)
	}
	for _, k := range keys {
		mistake := p.checkValue(k, want, len(members))
		p.check(r, k.Name, mistake)
		enablesFailover := k == desired.AutoFailover && want.Failover.Enabled()
		if mistake != nil || !enablesFailover {
			continue
		}
		if i := slices.IndexFunc(want.Failover.To, func(host string) bool { return !slices.Contains(members, host) }); i >= 0 {
			p.check(r, k.Name, refusal.NotFound.New("choose from: "+Words(members), "%s is no member", want.Failover.To[i]))
		} else if !now.Failover.Enabled() {
			p.checkNow(r, k.Name, CheckFailoverMembers(&p.Context, members, p.silent, false))
		}
	}
}

// checkValue refuses the value of a key for a resource with so many members.
func (p *desiredPlanner) checkValue(k *desired.Key, want desired.Spec, members int) error {
	if k == desired.Copies && want.Copies.Copies == 0 {
		return refusal.New("write a number, or first: marsadm create-resource RES DISK", "manual is only for an existing resource outside of pools")
	}
	if err := checkWithoutCluster(k, want, members, p.hasVoters); err != nil {
		return err
	}
	switch {
	case k == desired.Pool, k == desired.Spread:
		return CheckPolicyPools(p.Tree, want.Copies)
	case k == desired.Archive && want.Archive.Target != "":
		return policy.CheckTarget(p.Tree, want.Archive)
	}
	return nil
}

// checkWithoutCluster has the checks of a value that need no tree.
func checkWithoutCluster(k *desired.Key, want desired.Spec, members int, hasVoters bool) error {
	switch {
	case k == desired.Copies && want.Copies.Copies > 0:
		return CheckPolicy(want.Copies)
	case k == desired.SyncMode && want.SyncMode.Members >= max(members, 1):
		return refusal.Usage("%s needs %d copies", want.Text(k), want.SyncMode.Members+1)
	case k == desired.Retention:
		return policy.CheckRetention(want.Retention)
	case k == desired.Archive && want.Archive.Target != "" && want.Archive.Keep == 0:
		return refusal.Usage("it needs a backup target and a duration, as in {target: offsite, keep: 30d}")
	case k == desired.Archive && want.Archive.Target != "":
		return policy.CheckArchive(want.Archive)
	case k == desired.AutoFailover && want.Failover.Enabled():
		return checkFailover(want, members, hasVoters)
	}
	return nil
}

func checkFailover(want desired.Spec, members int, hasVoters bool) error {
	switch f := want.Failover; {
	case !hasVoters:
		return refusal.New("add the line voters: 3", "the cluster has no voters")
	case !want.Synchronous() && f.MaxLoss == 0:
		return refusal.Usage("it needs sync-mode: sync, or a limit as in {max-loss: 5s}")
	case f.MinCopies > 1 && (!want.Synchronous() || f.MinCopies > members):
		return refusal.Usage("min-copies needs sync-mode: sync, and %d copies", f.MinCopies)
	}
	_, err := FailoverChangeTo(want.Failover).ApplyTo(schema.FailoverSettings{})
	return err
}
