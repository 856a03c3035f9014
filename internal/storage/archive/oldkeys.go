package archive

import (
	"context"
	"fmt"
	"slices"
)

// pruneOtherKeys prunes chains of other keys by their names alone: those that a chain of this key has continued, by its
// policy and restore points, and those that the caller names with a retention. notes has the newest facts first, and
// ends has the newest recovery points of this key.
func (a *Archive) pruneOtherKeys(ctx context.Context, o Pruning, notes []noted, ends []*Place, result *Pruned) error {
	for _, c := range a.others {
		next := slices.IndexFunc(notes, func(n noted) bool { return slices.Contains(n.facts.Former, c.Name) })
		named := slices.Contains(o.Chains, c.Name)
		// Without a key, a note does not prove its origin.
		continued := next >= 0 && (named || (o.Chains == nil && a.key.signer != nil))
		n := notes[max(next, 0)]
		chosen := continued || (named && o.Policy.Keep != 0)
		if n.err != nil || !chosen {
			continue
		}
		if c.endsAfter(ends) { // the key of this call can be the old one
			if continued {
				continue
			}
			return fmt.Errorf("the branch %s has newer recovery points than this key: give its own key", c.Name)
		}
		p := pruner{Pruning: o, Chain: c, result: result, needed: make(map[*entry]bool)}
		if !o.AtOnce { // this key cannot sign a notice there, so the objects stay longer instead
			p.AtOnce, p.Now = true, o.Now.Add(-noticePeriod)
		}
		if err := p.run(ctx, n.facts, false); err != nil {
			return err
		}
	}
	return nil
}

// endsAfter reports whether the chain has a later recovery point than all of some places.
func (c *Chain) endsAfter(places []*Place) bool {
	spans := c.Spans()
	return len(spans) > 0 && !slices.ContainsFunc(places, func(p *Place) bool { return !p.Time.Before(spans[len(spans)-1].To.Time) })
}

// LaterWithOtherKey returns the name of a chain of another key that has a later recovery point than p; "" if none has.
func (a *Archive) LaterWithOtherKey(p *Place) string {
	for _, c := range a.others {
		if c.endsAfter([]*Place{p}) {
			return c.Name
		}
	}
	return ""
}

// SplitOtherKeys divides OtherKeys into the chains that a chain of this key has continued after a change of the key, and
// the rest.
func (a *Archive) SplitOtherKeys(ctx context.Context) (continued, foreign []string) {
	notes := a.allFacts(ctx)
	for _, name := range a.OtherKeys {
		if slices.ContainsFunc(notes, func(n noted) bool { return slices.Contains(n.facts.Former, name) }) {
			continued = append(continued, name)
		} else {
			foreign = append(foreign, name)
		}
	}
	return continued, foreign
}
