package ops

import (
	"context"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func admitClients(r symlinktree.Resource) change.Op {
	return change.Set(schema.AdmitClients.Of(r).To(true))
}

// AdmitClients makes all members forget the addresses that are not connected, and waits until the primary has done so.
func AdmitClients(ctx context.Context, s *control.Session) error {
	if err := s.Apply([]change.Op{admitClients(s.Res)}); err != nil || s.NoWait {
		return err
	}
	if primary, ok := schema.Primary.Of(s.Res).Lookup(s.Tree); ok {
		links := []*schema.Link[string]{schema.RefusedClients.Of(s.Res, primary), schema.AbsentClients.Of(s.Res, primary)}
		err := s.AwaitChecked(ctx, primary+" has forgotten its former clients", func(t *symlinktree.Snapshot) (bool, string, error) {
			for _, link := range links {
				if names, ok := link.Lookup(t); ok {
					return false, "it still knows " + names, nil
				}
			}
			return true, "", nil
		})
		if err != nil {
			return withHint(err, "the request stays. An address is refused as long as it is connected to another primary")
		}
	}
	s.Done("all addresses may connect to %s; a refused process has to be restarted", s.Res)
	return nil
}

// warnRefusedClients names the clients that the new device of the host refuses.
func warnRefusedClients(s *control.Session) {
	if names, ok := schema.RefusedClients.Of(s.Res, s.Host).Lookup(s.Tree); ok {
		s.Warn("%s refuses former clients, because they may have seen writes that are gone: %s. Stop them, then: marsadm admit-clients %s",
			s.Res, names, s.Res)
	}
}

// warnIdleClients tells what a weaker sync mode means for the members that expect idle clients. With automatic failover
// they learn of the mode from the voters.
func warnIdleClients(s *control.Session, mode symlinktree.SyncMode) {
	c := s.Status()
	primary := c.Designated()
	if primary == "" || c.Silent(primary) || failover.IsAutomatic(s.Tree, s.Res) {
		return
	}
	promise, isIdle := schema.FlushedAt.Of(s.Res, primary).Lookup(s.Tree)
	inForce := schema.SyncModeInForce.Of(s.Res, primary).Get(s.Tree)
	if !isIdle || failover.WaitsFor(mode, inForce.Members) {
		return
	}
	if len(promise.Leases) > 0 {
		s.Warn("the new sync mode of %s %s", s.Res, failover.LeaseDelay)
	}
}
