package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

// note returns the newest note; nil if there is none.
func (c *Chain) note() *entry {
	for _, e := range slices.Backward(c.entries) {
		if e.Kind == Note {
			return e
		}
	}
	return nil
}

// Facts reads the newest note.
func (c *Chain) Facts(ctx context.Context) (Facts, error) {
	if c.note() == nil {
		return Facts{}, c.missing("*.note")
	}
	o, err := c.note().open(ctx)
	if err != nil {
		return Facts{}, err
	}
	return *o.Facts, nil
}

// noted is a chain with its facts, or with the error of its note.
type noted struct {
	*Chain
	facts Facts
	time  time.Time
	err   error
}

// allFacts returns the facts that apply to each chain, the newest first.
func (a *Archive) allFacts(ctx context.Context) []noted {
	list := lists.Map(a.Chains, func(c *Chain) noted {
		facts, err := c.Facts(ctx)
		return noted{c, facts, cmp.Or(c.note(), c.entries[len(c.entries)-1]).Time, err}
	})
	slices.SortStableFunc(list, func(x, y noted) int { return y.time.Compare(x.time) })
	for i, n := range list {
		if next := slices.IndexFunc(list[:i], func(later noted) bool { return slices.Contains(later.facts.Former, n.Name) }); next >= 0 {
			list[i].facts.Policy = list[next].facts.Policy
			list[i].facts.Marks = list[next].facts.Marks
			list[i].err = nil
		}
	}
	return list
}

// findRestorePoint returns the position that the newest note gives a restore point, and those of some chains that agree
// with it.
func (a *Archive) findRestorePoint(ctx context.Context, name string, chains []*Chain) (at logrecord.Position, agreeing []*Chain, err error) {
	for _, n := range a.allFacts(ctx) {
		own, _ := logrecord.ParsePosition(n.facts.Marks[name]) // the zero position is none
		switch {
		case !slices.Contains(chains, n.Chain):
		case n.err != nil && agreeing == nil:
			return at, nil, fmt.Errorf("%w; it lists the restore points of its branch, so give a time, or another --branch", n.err)
		case !own.Log.IsZero() && (agreeing == nil || own == at):
			at, agreeing = own, append(agreeing, n.Chain)
		}
	}
	if agreeing == nil {
		err = fmt.Errorf("the archive has no restore point %s; %s", name, nearest(chains, time.Time{}))
	}
	return at, agreeing, err
}

// MissingRestorePoints returns the restore points of continuous archives that no chain leads through. It leaves out
// those from before the first recovery point of their archive, and after its last one.
func (a *Archive) MissingRestorePoints(ctx context.Context) (names []string) {
	for _, n := range a.allFacts(ctx) {
		if n.facts.Policy.Keep <= 0 || len(n.order) == 0 {
			continue
		}
		first, last := n.order[0].entry(), n.order[len(n.order)-1].entry()
		for name, text := range n.facts.Marks {
			at, _ := logrecord.ParsePosition(text) // the zero position lies before all others
			inside := extent.After(at, first.At) && extent.After(last.At, at)
			if inside && !slices.ContainsFunc(a.Chains, func(c *Chain) bool { return c.Has(text) }) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Abandoned returns the chains of the continuous archives of a resource whose writers have stopped storing notes. Prune
// applies their own policies and restore points to them, so that no later writer shortens them.
func (a *Archive) Abandoned(ctx context.Context, resource int64) (chains []string) {
	for _, n := range a.allFacts(ctx) {
		if p := n.facts.Policy; n.note() != nil && p.Keep > 0 && n.facts.Resource == resource && a.listed.Sub(n.note().stored.Stored) > 2*NoteInterval(p) {
			chains = append(append(chains, n.Name), n.facts.Former...)
		}
	}
	return chains
}

// Inherit returns the policy and the Former of the chain that continues the one that a host names as its own. Both come
// from the note of that chain, so the host passes on only what it could store itself.
func (a *Archive) Inherit(ctx context.Context, host, chain string, resource int64) (schema.ArchiveRetention, []string, error) {
	c := a.Chain(chain)
	facts, err := c.Facts(ctx)
	if err != nil {
		return schema.ArchiveRetention{}, nil, fmt.Errorf("%w: repeat set-archive on %s", err, host)
	}
	if c.Host != host || facts.Policy.Keep <= 0 || !facts.sameResource(Facts{Resource: resource}) {
		return schema.ArchiveRetention{}, nil, fmt.Errorf("%s is not the archive that %s writes of this resource", c.Dir(), host)
	}
	return facts.Policy, append([]string{chain}, facts.Former...), nil
}
