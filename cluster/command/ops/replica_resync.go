package ops

import (
	"context"
	"fmt"
	"strconv"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/extent"
	"mars/symlinktree"
)

// resync is the part of the disk that an invalidation compares.
type resync struct {
	schema.ResyncOffer              // without a token everything is compared
	base               string       // LOG,POSITION up to which both histories are the same
	relation           history.Kind // of the replica to its source
}

// askResync asks marsd for a map of what can differ. Without one, everything is compared.
func askResync(ctx context.Context, s *control.Session, full, lacks bool) (x resync, err error) {
	src, err := rules.FindSyncSource(s.Tree, s.Res, s.Host)
	if err != nil {
		return x, err
	}
	x.base, x.Why = rules.PlanResync(s.Tree, s.Res, s.Host, src, full, lacks)
	if x.base == "" {
		return x, nil
	}
	x.relation = history.Read(s.Tree.Snapshot(), s.Res).Relate(s.Host, src.Host).Kind
	if s.Host != s.Node {
		x.Why = "the logs of " + s.Host + " can be read only there"
		return x, nil
	}
	if s.DryRun {
		s.PlanStep("would ask marsd what can differ since %s", x.base)
		return x, nil
	}
	answer := schema.ResyncAnswer.Of(s.Node, s.Res)
	request, err := s.Request(schema.ResyncRequest.Of(s.Node, s.Res).Path, x.base, answer.Path)
	if err != nil {
		return x, err
	}
	defer request.Withdraw()
	var offer schema.Value[schema.ResyncOffer]
	err = request.Await(ctx, s.Where(), "marsd knows what can differ", func(t *symlinktree.Snapshot) (bool, string) {
		offer = answer.Read(t)
		return offer.State != schema.Missing, ""
	})
	if err != nil {
		return x, fmt.Errorf("%w; the replica is unchanged: marsd reads its logs, which can need a longer --timeout", err)
	}
	x.ResyncOffer = offer.V
	if offer.State == schema.Broken {
		x.Why = "marsd answered " + strconv.Quote(offer.Text)
	}
	return x, s.Tree.Unlink(answer.Path)
}

// printAmounts prints how much will be compared, before the replica is discarded.
func (x *resync) printAmounts(s *control.Session, size int64) {
	if s.DryRun && x.base != "" {
		return // only marsd can tell how much, and a dry run does not ask it
	}
	if x.Token == "" {
		s.Inform("%s: all %d bytes (%s) are compared, what differs is copied: %s", s.Res, size, wording.HumanNumber(float64(size)), x.Why)
		return
	}
	if region := extent.RegionGranule(size, extent.MinRegionGranule); region > extent.MinRegionGranule {
		s.Inform("%s: at this size each write counts as %s, or as up to %s if its log is gone", s.Res,
			wording.HumanNumber(float64(extent.FineGranule(size, extent.MinFineGranule))), wording.HumanNumber(float64(region)))
	}
	if first, ok := x.RejoinLog(); ok {
		s.Inform("%s: of %d bytes (%s) at most %d (%s) were written on %s since %s; only these are compared (--full compares all), "+
			"and the log of the primary is replayed from %s on",
			s.Res, size, wording.HumanNumber(float64(size)), x.Local, wording.HumanNumber(float64(x.Local)), s.Host, x.base, first)
		return
	}
	s.Inform("%s: of %d bytes (%s) at most %d (%s) can differ: %s; only these are compared (--full compares all)",
		s.Res, size, wording.HumanNumber(float64(size)), x.All, wording.HumanNumber(float64(x.All)), x.writers(s.Host))
}

// writers names the nodes that wrote the changed blocks. On a replica that only lags, Local counts writes of the
// primary.
func (x *resync) writers(host string) string {
	if x.relation == history.Behind || x.relation == history.BeforeGap {
		return "the primary has written them since " + x.base
	}
	return fmt.Sprintf("%d were written on %s since %s, the others by the primary", x.Local, host, x.base)
}

// ops returns the operations that make the next resync use the map, or compare everything.
func (x *resync) ops(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	path := schema.Resync.Of(r, host).Path
	switch {
	case x.Token != "":
		return []change.Op{change.Set(path, x.Token)}
	case rules.Has(t, path):
		return []change.Op{change.Delete(path)}
	}
	return nil
}
