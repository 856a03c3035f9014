package control

import (
	"errors"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The newer of two links wins. So a node that is cut off would, with each link that it writes, overrule a resource that
// other nodes have created meanwhile under the same name. This file makes such links lose instead.

// Unreachable describes the nodes whose changes this one can lack. The zero value means that there are none.
type Unreachable struct {
	Hosts []string
	Since symlinktree.Stamp // each unknown link of these hosts is newer
	// NoMajority is set if the hosts are at least half of the cluster.
	NoMajority bool
	// CutOff is set if the cluster may have continued without this node: the node hears no majority, or has not heard
	// one of the hosts since its start. Such a host may have run while all others were down, unless it is drained.
	CutOff bool
	// SeenStopping is set if this node has seen each of the hosts stop in order, and so has all that they have written.
	SeenStopping bool
}

// Unreachable returns the nodes whose changes this node may have missed.
func (s *Session) Unreachable() Unreachable {
	peers := s.orderingPeers()
	silent := lists.Filter(peers, func(peer string) bool { return !s.Follows([]string{peer}) })
	return unreachableOf(s.Tree, peers, silent, s.Unheard(silent))
}

// unreachableOf computes the result of Unreachable. marsd may not have heard some of the unreachable peers since its
// start.
func unreachableOf(t symlinktree.Reader, peers, silent, unheard []string) Unreachable {
	if len(silent) == 0 {
		return Unreachable{}
	}
	lastBeat := func(host string) symlinktree.Stamp { return schema.Time.Of(host).Get(t) }
	canHaveRunAlone := func(host string) bool { return !schema.Drained.Of(host).Get(t) }
	heard := 1 + len(peers) - len(silent)
	gap := Unreachable{Hosts: silent, Since: slices.Min(lists.Map(silent, lastBeat)), NoMajority: heard <= len(silent)}
	gap.CutOff = gap.NoMajority || slices.ContainsFunc(unheard, canHaveRunAlone)
	mayRun := func(host string) bool { return !schema.Alive.Of(host).Is(t, false) }
	gap.SeenStopping = len(unheard) == 0 && !slices.ContainsFunc(silent, mayRun)
	return gap
}

// KnowsAllUntil reports whether this node has each link that its peers have written up to a stamp. A heartbeat arrives
// after all earlier links of its node.
func (s *Session) KnowsAllUntil(stamp symlinktree.Stamp) bool {
	lags := func(peer string) bool { return schema.Time.Of(peer).Get(s.Tree) <= stamp }
	return !slices.ContainsFunc(s.orderingPeers(), lags)
}

// orderingPeers returns the peers that can administer the cluster. Backup nodes cannot.
func (s *Session) orderingPeers() []string {
	return lists.Filter(rules.PeersOf(s.Tree, "", s.Node), func(peer string) bool {
		hasRun := schema.Time.Of(peer).Get(s.Tree) != 0
		return hasRun && !trust.IsBackup(s.Tree, peer) && !schema.Key.Of(peer).Get(s.Tree).Revoked
	})
}

// backdating gives some links an earlier stamp than the present time.
type backdating struct {
	stamp    symlinktree.Stamp
	concerns func(schema.Place) bool
}

// Backdating returns a copy of the session whose batches write some links with an earlier stamp. Such a link still
// replaces the value that the session knows, but loses against each newer one.
func (s *Session) Backdating(stamp symlinktree.Stamp, concerns func(schema.Place) bool) *Session {
	sub := *s
	sub.backdating = &backdating{stamp, concerns}
	return &sub
}

func (b *backdating) appliesTo(o change.Op) bool {
	writesLink := o.Kind == change.KindSet || o.Kind == change.KindSetAt || o.Kind == change.KindDelete
	return b != nil && writesLink && b.concerns(schema.Find(o.Path))
}

func (b *backdating) perform(tree *symlinktree.Tree, o change.Op) error {
	known, _ := tree.Entry(o.Path)
	stamp := change.JustAfter(max(b.stamp, known.Stamp))
	switch o.Kind {
	case change.KindDelete:
		o.Value = symlinktree.Deleted
	case change.KindSetAt:
		stamp = min(stamp, o.Stamp)
	}
	if err := tree.SetAt(o.Path, o.Value, stamp); !errors.Is(err, symlinktree.ErrStale) {
		return err
	}
	return nil
}
