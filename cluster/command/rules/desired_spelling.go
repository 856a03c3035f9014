package rules

import (
	"fmt"
	"slices"

	"mars/cluster/model/desired"
	"mars/cluster/model/policy"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
	"mars/symlinktree"
)

// resolveOff reads no and none as off in the keys that take a name, unless a pool, a label, a backup target or a node
// has that name.
func (p *desiredPlanner) resolveOff(s desired.Settings) {
	for _, k := range []*desired.Key{desired.Pool, desired.Spread, desired.Archive} {
		if word := s[k.Name]; setting.IsOff(word) && !p.isName(k, word) {
			s[k.Name] = desired.Off
		}
	}
	const successors = "auto-failover.to"
	if word := s[successors]; setting.IsOff(word) && !slices.Contains(symlinktree.Hosts(p.Tree), word) {
		delete(s, successors)
	}
}

func (p *desiredPlanner) isName(k *desired.Key, word string) bool {
	if k == desired.Archive {
		return policy.Addresses(p.Tree, word) != nil
	}
	return slices.ContainsFunc(pool.Offers(p.Tree), func(o pool.Offer) bool {
		if k == desired.Pool {
			return o.Name == word
		}
		return input.Lookup(o.Labels, word) != ""
	})
}

// roundSize rounds the size of a volume up to whole pages, with a note unless the volume has that size already.
func (g *Goal) roundSize(name string, present int64) {
	typed := g.Sizes[name]
	if typed <= MinDisk || typed%PageSize == 0 {
		return
	}
	rounded := (typed/PageSize + 1) * PageSize
	g.Sizes[name] = rounded
	if rounded != present {
		g.Notes = append(g.Notes, fmt.Sprintf("%s of %s is rounded up from %d bytes to %s, a multiple of %d",
			desired.SizeKey(name), g.Name, typed, input.FormatSize(rounded), PageSize))
	}
}
