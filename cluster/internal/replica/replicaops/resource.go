// Package replicaops has the commands about the life of a replica: creating, joining, switches, invalidating, logs and
// leaving.
package replicaops

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/operation"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/pool/poolrules"
	"mars/cluster/internal/replica/replicarules"
	"mars/cluster/internal/role/roleops"
	"mars/cluster/internal/state/loss"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// CreateResource makes a new resource of a disk. The host becomes its primary.
func CreateResource(ctx context.Context, s *control.Session, a rules.Disk) error {
	if len(a.Further) > 0 {
		return &refusal.UsageError{Reason: "a new resource has one disk",
			Hint: fmt.Sprintf("afterwards: marsadm add-volume %s %s DISK", s.Res, a.Further[0].Volume)}
	}
	return s.Exclusively(ctx, "", func() error {
		undo, err := operation.MakeDisk(s, &a)
		if err != nil {
			return err
		}
		if !s.Force && replicarules.ResourceCreated(s.Tree, s.Res, s.Host, a) {
			s.Done("resource %s exists already, with %s on %s", s.Res, a.Path, s.Host)
			return nil
		}
		return undo(createWithDisk(ctx, s, a))
	})
}

func createWithDisk(ctx context.Context, s *control.Session, a rules.Disk) error {
	in := replicarules.CreateInput{Res: s.Res, Host: s.Host, Disk: a, Logs: s.Logs().List(string(s.Res)), Force: s.Force}
	// The disk of an existing resource is in use, so it must not be opened before these checks.
	if !s.Force {
		if err := replicarules.CheckNew(s.Tree, s.Res); err != nil {
			return err
		}
	}
	var err error
	if in.DiskSize, err = operation.MeasureUnused(s, a); err != nil {
		return err
	}
	if in.Block, err = operation.BlockSizeOf(s, a); err != nil {
		return err
	}
	p, err := replicarules.PlanCreate(s.Tree.Snapshot(), in)
	if err != nil {
		return err
	}
	for _, b := range p.Batches {
		if err := s.Apply(b); err != nil {
			return err
		}
	}
	if err := s.Trigger(control.ExchangeChanges); err != nil {
		return err
	}
	operation.TellUnusedRest(s, a, in.DiskSize)
	s.Done("created resource %s: %d bytes on %s, primary %s", s.Res, p.Size, a.Path, s.Host)
	if runs, err := s.FindDaemon(ctx); !runs && err == nil {
		s.Warn("marsd does not run on %s: the device appears when it is started", s.Node)
	}
	return nil
}

// askPrimaries asks other hosts with a device of the resource for its present users.
func askPrimaries(ctx context.Context, s *control.Session) {
	hosts := lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool {
		return schema.IsPrimary.Of(s.Res, m).Get(s.Tree) && m != s.Node
	})
	if len(hosts) == 0 || s.DryRun || !s.DaemonRuns() {
		return
	}
	ctx, cancel := s.Within(ctx, operation.LeaveGrace)
	defer cancel()
	if silent, err := s.Ask(ctx, hosts, string(s.Res), control.ExchangeChanges); err != nil || len(silent) > 0 {
		s.Warn("%s does not answer: its device may be in use", rules.Words(hosts))
	}
}

// DeleteResource deletes the links and logs of the resource. With inUse it does so even while the device is open.
func DeleteResource(ctx context.Context, s *control.Session, inUse bool) error {
	if err := replicarules.CheckDelete(s.Tree, s.Res, s.Force); err != nil {
		return err
	}
	if len(symlinktree.Members(s.Tree, s.Res)) > 0 {
		askPrimaries(ctx, s)
		operation.WarnLoss(s, operation.DeletionLoss(s))
		s.WarnOfLoss("%s", replicarules.DeletionLoss(s.Tree, s.Res))
		if err := replicarules.CheckDeviceClosed(s.Tree, s.Res, inUse); err != nil {
			return err
		}
	}
	return s.Apply(replicarules.PlanDelete(s.Tree.Snapshot(), s.Res, s.Logs().List(string(s.Res))))
}

// CheckSilent refuses to remove another host by force if it has been heard after since and uses its disk: it would write its links again.
func CheckSilent(s *control.Session, since symlinktree.Stamp) error {
	last, ok := schema.Time.Of(s.Host).Lookup(s.Tree)
	if s.Host == s.Node || !schema.Attach.Of(s.Res, s.Host).Get(s.Tree) || !ok || last <= since {
		return nil
	}
	return refusal.InUse.New(fmt.Sprintf("on %s: marsadm down %s; marsadm leave-resource %s", s.Host, s.Res, s.Res),
		"%s is alive and uses its disk; --force takes out only a silent host", s.Host)
}

// LeaveResource ends the membership of the host.
func LeaveResource(ctx context.Context, s *control.Session) error {
	err := s.Alone(ctx, func() error { return leaveResource(ctx, s) })
	if !schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
		s.Units.Remove(ctx, s) // it takes the same lock
	}
	return err
}

func leaveResource(ctx context.Context, s *control.Session) error {
	if err := replicarules.CheckLeave(s.Tree, s.Res, s.Host, s.Host != s.Node, s.Force); err != nil {
		return err
	}
	asked := s.Tree.Clock().Now()
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil && !s.Force {
		return err
	}
	if err := replicarules.CheckLeave(s.Tree, s.Res, s.Host, s.Host != s.Node, s.Force); err != nil {
		return err
	}
	if err := CheckSilent(s, asked); err != nil {
		return err
	}
	if err := RemoveMember(ctx, s); err != nil {
		return err
	}
	if len(status.Members(s.Tree, string(s.Res))) == 0 || s.DryRun {
		return nil
	}
	// The other members have to know before the last logs and links can be cleaned up.
	ctx, cancel := s.Within(ctx, operation.LeaveGrace)
	defer cancel()
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		s.Warn("%s has left %s, but not every peer has confirmed it yet: %v", s.Host, s.Res, err)
	}
	return purgeLogs(s, false)
}

// RemoveMember ends the membership of the session's host, and deletes its logs and links that are not needed any more.
func RemoveMember(ctx context.Context, s *control.Session) error {
	if err := rules.CheckUnprotected(s.Tree, s.Res, s.Host, "leave it"); err != nil && s.Host == s.Node {
		return err
	}
	disk := rules.DiskWords(s.Tree, s.Res, s.Host)
	operation.WarnOnlyHere(s, rules.OthersOf(s.Tree, s.Res, s.Host), disk)
	operation.WarnLoss(s, operation.LossOn(s, loss.Everything&^loss.Volumes, s.Host)) // warnOnlyHere has named the last replica
	warnEndsKeptState(s)
	batch := append(poolrules.PlanLeft(s.Tree, s.Res, s.Host), replicarules.PlanLeave(s.Tree.Snapshot(), s.Res, s.Host)...)
	if retention := schema.Retention.Of(s.Res, s.Host); s.Host == s.Node && retention.Exists(s.Tree) {
		batch = append(batch, change.Unlink(retention.Path))
	}
	roleops.WarnStopsConfirming(s, batch)
	if err := s.Apply(batch); err != nil {
		return err
	}
	return purgeLogs(s, false)
}

// errRace is the error of a join whose first log was deleted meanwhile.
var errRace = errors.New("the primary went on to another log meanwhile")
