package control

import (
	"errors"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The newer of two links wins. So a node that lacks the news of others would overrule, with each link that it writes, a
// resource that these have created meanwhile under the same name. This file lets such links lose instead.

// Gap describes the nodes whose changes this one can lack. The zero value means that there are none.
type Gap struct {
	Hosts []string
	Since symlinktree.Stamp // each unknown link of these hosts is newer
	// CutOff is set if the cluster can have gone on without this node: it hears no majority, or has not heard one of the
	// hosts since its start.
	CutOff bool
}

// Gap returns what this node can have missed. Backup nodes do not count, because they give no orders.
func (s *Session) Gap() (gap Gap) {
	heard := 1
	for _, peer := range rules.PeersOf(s.Tree, "", s.Node) {
		beat := schema.Time.Of(peer).Get(s.Tree)
		if beat == 0 || trust.IsBackup(s.Tree, peer) || schema.Key.Of(peer).Get(s.Tree).Revoked {
			continue
		}
		if s.Follows([]string{peer}) {
			heard++
			continue
		}
		gap.Hosts = append(gap.Hosts, peer)
		if gap.Since == 0 || beat < gap.Since {
			gap.Since = beat
		}
	}
	gap.CutOff = heard <= len(gap.Hosts) || len(s.Unheard(gap.Hosts)) > 0
	return gap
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
	return b != nil && o.Kind <= change.KindDelete && b.concerns(schema.Find(o.Path))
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
