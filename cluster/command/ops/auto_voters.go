package ops

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

const (
	minVoters = 3
	// electionTimeout is how long the voters may lack a leader before their quorum counts as lost.
	electionTimeout = 8 * time.Second
)

// SetVoters makes the sorted nodes the voters, and waits until each one votes. An empty list dissolves the group.
func SetVoters(ctx context.Context, s *control.Session, nodes []string) error {
	silent, err := s.WaitCluster(ctx, "", control.ExchangeChanges)
	if err != nil {
		return err
	}
	if _, err := s.Tree.Rescan(); err != nil {
		return err
	}
	if len(nodes) == 0 {
		return endVoters(s, silent)
	}
	if err := rules.CheckVoters(s.Tree, nodes, silent); err != nil {
		return err
	}
	batch, err := planVoters(ctx, s, nodes, silent)
	if err != nil {
		return err
	}
	warnOfSite(s, nodes)
	if err := s.Apply(batch); err != nil || s.NoWait || s.DryRun {
		return err
	}
	replaced := func(t schema.Reader) bool { return !slices.Equal(schema.Voters.Get(t).Nodes, nodes) }
	err = s.Await(ctx, s.Command+" on "+s.Node, "all voters follow one leader", voterDirs(s), func(t *symlinktree.Snapshot) (bool, string) {
		q := failover.QuorumOf(t, s.Status().Silent)
		return q.Settled || replaced(t), describeVoters(t, q)
	})
	if err != nil {
		return withHint(err, "check that the voters reach each other, and repeat the command")
	}
	if replaced(s.Tree) {
		return refusal.New("marsadm get-voters", "another command has changed the voters")
	}
	s.Done("the voters are %s", rules.Words(nodes))
	return nil
}

// planVoters changes the group if that has a quorum, and founds one otherwise.
func planVoters(ctx context.Context, s *control.Session, nodes, silent []string) ([]change.Op, error) {
	if len(schema.Voters.Get(s.Tree).Nodes) == 0 {
		able := lists.Filter(silent, func(node string) bool { return !trust.IsBackup(s.Tree, node) })
		if len(able) >= minVoters && !s.Force { // otherwise a voter has answered, if there is one
			return nil, refusal.New("start them; --force if they are no voters", "%s do not answer, and can be voters already", rules.Words(able))
		}
		return planGroup(s, nodes), nil
	}
	judge := func(t schema.Reader) failover.Quorum {
		return failover.QuorumOf(t, func(node string) bool { return slices.Contains(silent, node) || s.Status().Silent(node) })
	}
	short, cancel := s.Within(ctx, electionTimeout)
	defer cancel()
	err := s.Await(short, s.Command+" on "+s.Node, "the voters have a quorum", voterDirs(s), func(t *symlinktree.Snapshot) (bool, string) {
		return judge(t).Exists, ""
	})
	switch q, old := judge(s.Tree), schema.Voters.Read(s.Tree); {
	case err != nil && ctx.Err() != nil:
		return nil, err
	case q.Exists && slices.Equal(old.V.Nodes, nodes):
		return nil, nil
	case q.Exists: // without founders, and with a stamp that loses against each later group
		link, text := schema.Voters.To(schema.VoterGroup{Nodes: nodes, ID: old.V.ID})
		return []change.Op{change.SetAt(link, text, change.JustAfter(old.Stamp))}, nil
	case !s.Force:
		return nil, refusal.New("start the missing voters; if they are lost for good, switch them off and use --force",
			"the voters have no quorum: %s", describeVoters(s.Tree, q))
	}
	warnOfVoidRecords(s)
	return planGroup(s, nodes), nil
}

// planGroup founds a group. Its ID is the stamp of the link, so the higher one of two groups wins on all nodes.
func planGroup(s *control.Session, nodes []string) []change.Op {
	now := s.Tree.Clock().Now()
	link, text := schema.Voters.To(schema.VoterGroup{Nodes: nodes, Founders: nodes, ID: max(int64(now), schema.Voters.Get(s.Tree).ID+1)})
	return []change.Op{change.SetAt(link, text, now)}
}

func endVoters(s *control.Session, silent []string) error {
	t := s.Tree.Snapshot()
	for _, r := range symlinktree.Resources(t) {
		if !failover.RecordApplies(t, r, symlinktree.Members(t, r)) {
			continue
		}
		if !s.Force {
			return refusal.InUse.New(
				fmt.Sprintf("marsadm set-auto-failover %s off, which needs a quorum; if that is lost for good: marsadm set-voters --force none", r),
				"%s has automatic failover", r)
		}
		warnOfVoidRecords(s)
		break
	}
	if len(schema.Voters.Get(t).Nodes) > 0 {
		if len(silent) > 0 && !s.Force {
			return refusal.New("bring them back, or use --force", "no answer from %s, so a resource can have got automatic failover meanwhile", rules.Words(silent))
		}
		if err := s.Apply(planGroup(s, []string{})); err != nil {
			return err
		}
	}
	s.Done("the cluster has no voters")
	return nil
}

func warnOfVoidRecords(s *control.Session) {
	s.Warn("this discards what the voters have decided about the primaries. A node that is only cut off can stay or become primary beside another one: " +
		"switch off all nodes that do not answer")
}

func voterDirs(s *control.Session) []string {
	return append(lists.Map(symlinktree.Hosts(s.Tree), func(node string) string { return schema.HostStatusDir.Of(node).Path }),
		path.Dir(schema.Voters.Path))
}

// describeVoters tells why the voters are not settled.
func describeVoters(t schema.Reader, q failover.Quorum) string {
	for _, node := range q.Missing {
		if problem := failover.VoterOf(t, node).Problem; problem != "" {
			return node + " cannot vote: " + problem
		}
	}
	switch {
	case len(q.Missing) > 0:
		return "no vote from " + rules.Words(q.Missing)
	case !q.Exists:
		return "no leader is elected"
	}
	return "the voters are still " + rules.Words(q.Voters)
}

// warnOfSite warns if the pools of most voters have the same label site.
func warnOfSite(s *control.Session, nodes []string) {
	count := map[string]int{}
	for _, node := range nodes {
		site := pool.SiteOf(s.Tree, node)
		count[site]++
		if site != "" && count[site] == len(nodes)/2+1 {
			s.Warn("site %s has the majority of the voters, so nothing fails over if that site is lost", site)
		}
	}
}
