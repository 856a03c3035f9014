package ops

import (
	"cmp"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// warnFlushWaits warns if too few members can confirm a FLUSH on primary once batch has been applied.
func warnFlushWaits(s *control.Session, primary string, batch []change.Op) (warned bool) {
	why := rules.WhyFlushWaits(*s.Status(), primary, batch)
	if why != "" {
		s.Warn("%s: afterwards no FLUSH is answered, and applications block: %s. To let %s answer alone: %s",
			s.Res, why, primary, failover.AloneCommand(s.Tree, s.Res))
	}
	return why != ""
}

// warnStopsConfirming warns if a FLUSH of another primary would block, because after a batch the session's host no
// longer confirms it.
func warnStopsConfirming(s *control.Session, batch []change.Op) {
	if p := s.Status().Designated(); p != s.Host {
		warnFlushWaits(s, p, batch)
	}
}

// SetSyncMode sets what a FLUSH of the primary waits for. It refuses a mode that needs more members, unless forced.
// minCopies is for a resource with automatic failover; 0 keeps its value, or takes the default.
func SetSyncMode(s *control.Session, m symlinktree.SyncMode, minCopies int) error {
	if others := len(symlinktree.Members(s.Tree, s.Res)) - 1; m.Members > others {
		what := "every FLUSH will wait the whole time without gaining a copy"
		chosen := cmp.Or(minCopies, failover.ChosenMinCopies(s.Tree, s.Res))
		if m.Patience == 0 && failover.IsAutomatic(s.Tree, s.Res) && chosen > 0 {
			what = "a FLUSH will be answered with fewer copies"
		} else if m.Patience == 0 {
			what = "no FLUSH will be answered"
		}
		if !s.Force {
			return refusal.New("marsadm join-resource on another node first, or --force",
				"it has %d members beside the primary, %d are asked for: %s", others, m.Members, what)
		}
		s.Warn("%s has %d members beside the primary, %d are asked for: %s", s.Res, others, m.Members, what)
	}
	batch, err := planSyncMode(s, m, minCopies)
	if err != nil {
		return err
	}
	if err := checkBound(s, failover.Limits(change.After(s.Tree, batch...), s.Res)); err != nil {
		return err
	}
	warnIdleClients(s, m)
	return s.Apply(batch)
}

// planSyncMode returns the changes that set a mode, and the value of min-copies that goes with it.
func planSyncMode(s *control.Session, m symlinktree.SyncMode, minCopies int) ([]change.Op, error) {
	setMode := change.Set(schema.SyncMode.Of(s.Res).To(m))
	link := schema.AutoFailover.Of(s.Res)
	stored := link.Get(s.Tree)
	synchronous := m.IsSynchronous()
	if minCopies > 0 && (!synchronous || !stored.Enabled()) {
		return nil, refusal.Usage("--min-copies needs synchronous mode and automatic failover")
	}
	if err := rules.CheckMinCopies(s.Tree, s.Res, minCopies); err != nil {
		return nil, err
	}
	set := stored
	set.MinCopies = cmp.Or(minCopies, failover.ChosenMinCopies(s.Tree, s.Res))
	set, err := rules.SettleMinCopies(s.Tree, s.Res, m, set)
	if err != nil {
		return nil, err
	}
	switch {
	case set.MinCopies == stored.MinCopies && set.MinCopiesIsDefault == stored.MinCopiesIsDefault:
		return []change.Op{setMode}, nil
	case synchronous: // the mode must never be in force with too low a value
		return []change.Op{change.Set(link.To(set)), setMode}, nil
	}
	return []change.Op{setMode, change.Set(link.To(set))}, nil
}

// checkBound refuses, unless forced, a mode in which automatic failover has no RPO limit.
func checkBound(s *control.Session, next schema.RoleLimits) error {
	const unbounded = "in this mode automatic failover needs --max-loss: without it no member is a standby"
	hint := fmt.Sprintf("marsadm set-auto-failover %s %s --max-loss=5s", s.Res, schema.AutoFailover.Of(s.Res).Get(s.Tree).Switch)
	switch {
	case !failover.IsAutomatic(s.Tree, s.Res):
	case next.MaxLoss > 0:
		s.Inform("%s: an automatic failover can lose the writes of %s, also flushed ones", s.Res, next.MaxLoss)
		if failover.ChosenMinCopies(s.Tree, s.Res) > 1 {
			s.Warn("--min-copies of %s applies only in synchronous mode", s.Res)
		}
	case next.Sync == 0 && !s.Force:
		return refusal.New("first: "+hint, unbounded)
	case next.Sync == 0:
		s.Warn("%s; %s", unbounded, hint)
	case next.MinCopies < 2:
		s.Inform("%s: with automatic failover, a primary in synchronous mode continues alone while it has no standby", s.Res)
	}
	return nil
}
