package rules

import (
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// ReadPolicies reads the retention and backup policies with the context of a command.
func ReadPolicies(c *status.Context) policy.Resource {
	return policy.Read(c.Tree, c.Resource(), func(host string) time.Duration { return c.Contact(host).Silence })
}

// CheckPolicyOff refuses to turn off a setting of this node that marsd would turn on again to satisfy a policy.
func CheckPolicyOff(c *status.Context, k policy.Kind) error {
	res := ReadPolicies(c)
	own := res.Member(c.Node)
	had := own.Has(k)
	own.Archive = schema.ArchiveWish{}
	if k == policy.Retention {
		own.Retention = schema.RetentionPolicy{}
	}
	if !had || !res.Next(*own).Has(k) {
		return nil
	} else if res.Choose(k) != c.Node { // the retention is the queue of an archive that has not begun
		k = policy.Archive
	}
	return refusal.InUse.New(fmt.Sprintf("run set-%s on another member first, or remove the desired state: marsadm set-%[1]s-wish %s off --force", k, c.Res),
		"%s has the %s %s as its desired state, so %s would turn it on again", c.Res, k, res.Wanted.Words(k), c.Node)
}

// NextArchiveWriter returns the member that the policy makes the writer of the archive once host has left, with the
// settings that marsd gives it. ok is false if the archive stops, or becomes shorter.
func NextArchiveWriter(res policy.Resource, host string) (next policy.Member, ok bool) {
	old := *res.Member(host)
	if !old.Has(policy.Archive) || old.Backup || old.Archive.Target != res.Wanted.Archive.Target {
		return policy.Member{}, false
	}
	res.Members = lists.Filter(res.Members, func(m policy.Member) bool { return m.Host != host })
	for _, m := range res.Members {
		m.Settings = res.Next(m)
		if m.Able && m.Covers(policy.Archive, old.Settings) {
			return m, true
		}
	}
	return policy.Member{}, false
}

// PlanTypedSetting records that an administrator has made a setting of a member by a command. So it does not come from
// a policy, and no such setting has been lost unnoticed.
func PlanTypedSetting(t symlinktree.Reader, r symlinktree.Resource, host string, k policy.Kind) []change.Op {
	batch, link := DeleteAll(t, policy.Ended(k, r).Path), schema.Wishes.Of(r, host)
	state := link.Get(t)
	if k == policy.Retention {
		state.Retention = schema.RetentionPolicy{}
	} else {
		state.Archive = schema.ArchiveWish{}
		state.Relieves = false
	}
	if state != link.Get(t) {
		batch = append(batch, change.Set(link.To(state)))
	}
	return batch
}

// PlanEndedSettings records the manual settings that are lost when a member leaves, because neither another member nor
// a policy continues them.
func PlanEndedSettings(c *status.Context, host string) (batch []change.Op) {
	t := c.Tree
	r := c.Resource()
	res := ReadPolicies(c)
	m := *res.Member(host)
	others := lists.Filter(symlinktree.Members(t, r), func(m string) bool { return m != host })
	record := func(k policy.Kind, target string) {
		ended := schema.EndedSetting{Host: host, Words: m.Words(k), Target: target}
		if m.Has(k) && !res.Follows(k, m) && len(others) > 0 && !policy.Continues(t, r, k, ended, others...) {
			batch = append(batch, change.Set(policy.Ended(k, r).To(ended)))
		}
	}
	if !res.Wanted.Has(policy.Retention) && (m.Retention != policy.Queue || !m.Has(policy.Archive)) {
		record(policy.Retention, "")
	}
	if m.Archive.Target != res.Wanted.Archive.Target {
		record(policy.Archive, schema.Archived.Of(r, host).Get(t).Target)
	}
	return batch
}
