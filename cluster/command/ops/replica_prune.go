package ops

import (
	"errors"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
)

// manyLinks is the number of links and tombstones in the directory of a resource from which they cannot wait for cron.
const manyLinks = 256

// PruneLinks does the part of Cron that removes the links of deleted logs and old tombstones, for the resources that
// have many of them. It neither rotates nor deletes a log.
func PruneLinks(s *control.Session) error {
	var errs []error
	for _, res := range status.ResourcesOf(s.Tree, s.Host) {
		if err := pruneLinks(s.For(res)); err != nil {
			errs = append(errs, refusal.Named(err, s.Command, res, s.Host))
		}
	}
	return errors.Join(errs...)
}

func pruneLinks(s *control.Session) error {
	if len(s.Tree.Snapshot().Dir(s.Res.Dir())) < manyLinks {
		return nil
	}
	if err := linkPurge(s); err != nil {
		return err
	}
	in := rules.LogDeleteInput{Res: s.Res, Logs: s.Logs().List(string(s.Res)), Settled: s.StampBefore(2 * s.Window)}
	if err := s.Apply(rules.PlanLeftoverLinks(s.Tree.Snapshot(), in)); err != nil {
		return err
	}
	return compactLinks(s)
}

// compactLinks keeps the number of links constant while a member is absent.
func compactLinks(s *control.Session) error {
	in := rules.CompactInput{Res: s.Res, Node: s.Node, Logs: s.Logs().List(string(s.Res)), Settled: s.StampBefore(2 * s.Window)}
	if s.Force {
		in.Settled = s.Tree.Clock().Now()
	}
	return s.Apply(rules.PlanCompaction(s.Tree.Snapshot(), in))
}
