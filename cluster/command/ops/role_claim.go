package ops

import (
	"context"
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// claim gets the role record for a host before a failover designates it. Without automatic failover it does nothing.
type claim struct {
	stamp symlinktree.Stamp // of the request; 0: there is none
	began time.Time
}

// order asks marsd to claim the record. The caller has to call withdraw, also after an error.
func (c *claim) order(s *control.Session) error {
	if !failover.RecordApplies(s.Tree, s.Res, symlinktree.Members(s.Tree, s.Res)) {
		return nil
	}
	if s.DryRun {
		s.PlanStep("would ask the voters for the primary role")
		return rules.CheckQuorum(s.Tree, s.Res, s.Host)
	}
	link := schema.ClaimOrder.Of(s.Res, s.Host)
	err := s.Apply([]change.Op{change.Set(link.To(schema.Claim{Force: s.Force}))})
	c.stamp, c.began = link.Read(s.Tree).Stamp, s.Env.Clock()
	return err
}

// await returns the record when the host holds it.
func (c *claim) await(ctx context.Context, s *control.Session) (record schema.RoleRecord, err error) {
	if c.stamp == 0 {
		return record, nil
	}
	err = s.AwaitChecked(ctx, "the voters have given the primary role to "+s.Host, func(t *symlinktree.Snapshot) (done bool, _ string, err error) {
		members := symlinktree.Members(t, s.Res)
		waited := s.Env.Clock().Sub(c.began)
		record = failover.RoleRecord(t, s.Res, members)
		switch {
		case record.HeldBy(s.Host) && record.Claim >= c.stamp, !failover.RecordApplies(t, s.Res, members):
			return true, "", nil
		case waited > failover.ClaimLife:
			err = refusal.New(fmt.Sprintf("marsadm why %s; then repeat the command, with --force if its replay cannot continue", s.Res),
				"%s has not got the role record in time; it first has to replay all that it has confirmed", s.Host)
		case waited > status.FreshAge: // an earlier failure can be outdated
			err = rules.CheckQuorum(t, s.Res, s.Host)
		}
		if err == nil && !s.Force {
			err = rules.CheckStandby(t, s.Res, s.Host)
		}
		return false, "marsd has not claimed it yet", err
	})
	return record, err
}

// withdraw deletes the request, unless another command has replaced it.
func (c *claim) withdraw(s *control.Session) {
	if c.stamp == 0 {
		return
	}
	link := schema.ClaimOrder.Of(s.Res, s.Host)
	if _, err := s.Tree.Rescan(schema.TodoDir.Of(s.Res, s.Host).Path); err == nil && link.Read(s.Tree).Stamp != c.stamp {
		return
	}
	if err := s.Undoing().Quietly().Apply([]change.Op{change.Delete(link.Path)}); err != nil {
		s.Warn("%s cannot be deleted, and counts for up to a minute: %v", link.Path, err)
	}
}

// awaitVoters returns the refusal of check if the voters lack a quorum for longer than an election takes.
func awaitVoters(ctx context.Context, s *control.Session, check func(symlinktree.Reader, symlinktree.Resource, string) error) error {
	refused := check(s.Tree, s.Res, s.Host)
	if refused == nil || s.Force { // a claim asks the voters themselves
		return nil
	}
	began := s.Env.Clock()
	dirs := lists.Map(schema.Voters.Get(s.Tree).Nodes, func(node string) string { return schema.HostStatusDir.Of(node).Path })
	err := s.Await(ctx, s.Where(), "the voters have a quorum", append(dirs, schema.StatusDir.Of(s.Res, s.Host).Path),
		func(t *symlinktree.Snapshot) (bool, string) {
			refused = check(t, s.Res, s.Host)
			return refused == nil || s.Env.Clock().Sub(began) > status.FreshAge, ""
		})
	if err != nil {
		return err
	}
	return refused
}
