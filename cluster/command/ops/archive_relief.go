package ops

import (
	"context"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/policy"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Before the writer of an archive of the desired state goes away, another member begins that archive with its own named
// backup target. No secret passes between the two, so any node can request this.

// writesByPolicy reports whether one of some hosts writes the archive of the desired state, or is about to begin it.
func writesByPolicy(s *control.Session, hosts ...string) bool {
	if !policy.Wanted(s.Tree, s.Res).Has(policy.Archive) {
		return false
	}
	res := rules.ReadPolicies(s.Status())
	isNamed := func(m policy.Member) bool { return slices.Contains(hosts, m.Host) }
	return slices.ContainsFunc(res.Keepers(policy.Archive), isNamed) || slices.Contains(hosts, res.Choose(policy.Archive))
}

// judgeWithoutArchive tells whether the archive setting is still satisfied when some hosts have gone.
func judgeWithoutArchive(s *control.Session, gone []string) setting.Judgment {
	c := s.Status()
	res := rules.ReadPolicies(c)
	for _, host := range gone {
		if m := res.Member(host); !m.Drained {
			m.Leaves = true // a dry run has not marked it
		}
	}
	return res.Judge(policy.Archive, func(host string) bool { return slices.Contains(gone, host) || c.Silent(host) })
}

// awaitArchiveRelief waits while the archive setting would be pending without some hosts, and returns the last judgment. After
// a problem it allows the time for a further attempt, counted from began.
func awaitArchiveRelief(ctx context.Context, s *control.Session, gone []string, began time.Time) (setting.Judgment, error) {
	dirs := rules.ResourceDirs(s.Tree, s.Res)
	for _, host := range symlinktree.Members(s.Tree, s.Res) {
		dirs = append(dirs, schema.HostStatusDir.Of(host).Path)
	}
	lastPending := began
	err := s.Await(ctx, s.Where(), "another member writes the archive of "+string(s.Res), dirs, func(*symlinktree.Snapshot) (bool, string) {
		j := judgeWithoutArchive(s, gone)
		if j.State == setting.OnItsWay {
			lastPending = s.Env.Clock()
		}
		givenUp := j.Final || s.Env.Clock().Sub(lastPending) > handOverTimeout
		return j.State == setting.Met || givenUp, j.Cause
	})
	return judgeWithoutArchive(s, gone), err
}

// canBeRelieved reports whether a member writes the archive of the desired state, and another node could do that.
func canBeRelieved(s *control.Session, from string) bool {
	target := policy.Wanted(s.Tree, s.Res).Archive.Target
	return writesByPolicy(s, from) && slices.ContainsFunc(symlinktree.Hosts(s.Tree), func(host string) bool {
		return host != from && schema.Target.Of(host, target).Exists(s.Tree)
	})
}

// relieve lets another member continue an archive of the desired state whose writer is not this node.
func relieve(ctx context.Context, s *control.Session, from, to string) error {
	err := s.Alone(ctx, func() error {
		return s.Apply(rules.PlanChangeReplica(s.Tree, s.Res, to, func(r *schema.PlacedReplica) { r.Relieve = true }))
	})
	if err != nil {
		return err
	}
	j, err := awaitArchiveRelief(ctx, s, []string{from}, s.Env.Clock())
	if err != nil {
		return err
	}
	if j.State != setting.Met {
		return refusal.New("remove the cause and repeat the command, or run it on "+from+"; --force interrupts the archive",
			"no member continues the archive: %s", j.Cause)
	}
	// The recovery points of both writers overlap when the old one has stored all writes up to now.
	if schema.Archived.Of(s.Res, from).Get(s.Tree).Problem == "" && followsPrimary(s, from) {
		if _, err := askOther(ctx, s, from); err != nil {
			return err
		}
	}
	s.Inform("the archive of %s continues without %s", s.Res, from)
	return nil
}

// followsPrimary reports whether a member will have the present writes soon, and answers a question for them.
func followsPrimary(s *control.Session, host string) bool {
	for _, flag := range []schema.Flag{schema.IsAttached, schema.Connect, schema.AllowReplay} {
		if !flag.Of(s.Res, host).Get(s.Tree) {
			return false
		}
	}
	isSound := slices.Contains(pool.Hosts(rules.CensusOf(s.Status()).In(pool.Sound)), host)
	return isSound && schema.ReplayDelay.Of(s.Res, host).Get(s.Tree) == 0
}
