package control

import (
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// AllResources returns the resources of the session's host on which an operation with this access can work.
func (s *Session) AllResources(a rules.Access) []string {
	return slices.DeleteFunc(status.ResourcesOf(s.Tree, s.Host), func(r string) bool {
		return rules.OnlyGuest(s.Tree, symlinktree.Resource(r), s.Host, a)
	})
}

// Resources checks the names of resources, and returns them sorted. It asks the peers for a resource that is not known
// here.
func (s *Session) Resources(ctx context.Context, a rules.Access, names []string) ([]string, error) {
	for i, name := range names {
		if err := symlinktree.ValidName(name); err != nil {
			if res, _, _ := volume.SplitDeviceName(name); !a.NewResource && symlinktree.ValidName(res) == nil && rules.Exists(s.Tree, res) {
				return nil, refusal.Usage("%q names a volume, but this command takes the whole resource: %s", name, res)
			}
			return nil, refusal.Usage("resource %q: %v", name, err)
		}
		if slices.Contains(names[:i], name) {
			return nil, refusal.Usage("resource %q is named twice", name)
		}
	}
	if !a.NewResource {
		if !s.NoWait && slices.ContainsFunc(names, func(name string) bool { return !rules.Exists(s.Tree, name) }) {
			s.FetchNews(ctx, names)
		}
		for _, name := range names {
			if !rules.Exists(s.Tree, name) && !(a.Ends && rules.Deleted(s.Tree, name)) {
				return nil, s.For(name).Named(refusal.NotFound.New(s.UnknownHint(), "no such resource"))
			}
		}
	}
	return slices.SortedFunc(slices.Values(names), status.NaturalCompare), nil
}

// maxNamed is the most resources that a hint names. Each name costs reading the links of its resource.
const maxNamed = 20

// UnknownHint returns the hint for a resource that is not known here.
func (s *Session) UnknownHint() string {
	if uuid, ok := s.Tree.Get(schema.UUID.Path); !ok || uuid == symlinktree.AnyUUID {
		return fmt.Sprintf("%s is in no cluster yet: marsadm join-cluster PEER", s.Node)
	}
	known := "marsadm status lists the resources"
	if len(status.Resources(s.Tree)) <= maxNamed {
		known = "resources known here: " + rules.Words(rules.Known(s.Tree))
	}
	return known + "; marsadm wait-cluster fetches the latest changes"
}

// Admit makes the checks that all operations on a resource have in common. proceed is false after an error, and if the
// operation ends something that has ended before.
func (s *Session) Admit(a rules.Access) (proceed bool, err error) {
	if how := rules.AlreadyEnded(s.Tree, s.Res, s.Host, s.Node, a); how != "" {
		s.Done("%s", how)
		return false, nil
	}
	err = rules.CheckMember(s.Tree.Snapshot(), s.Res, s.Host, a, s.Force)
	return err == nil, err
}
