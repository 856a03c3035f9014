package service

import (
	"net/netip"
	"slices"
	"strings"

	"mars/cluster/model/pool"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Local is what one node runs while it is primary.
type Local struct {
	Volumes []Volume     `json:"volumes,omitempty"`
	Units   []string     `json:"units,omitempty"`
	Address netip.Prefix `json:"address,omitzero"`
	Check   Check        `json:"check,omitzero"`
	// Held has the units that wait for marsadm start-service. They must not run, not even at boot.
	Held []string `json:"held,omitempty"`
	// Problem tells why the other fields are incomplete. The service must not start then.
	Problem string `json:"problem,omitempty"`
}

// For returns the service of a resource for a host.
func For(t symlinktree.Reader, r symlinktree.Resource, host string) Local {
	return Wanted(t, r).On(t, host)
}

// On returns the parts of the service that no hold keeps back, with the virtual IP for the site of a host.
func (w Spec) On(t symlinktree.Reader, host string) Local {
	switch w.Hold.Reason {
	case schema.HoldArchive:
		return Local{Held: w.Units}
	case schema.HoldRestored:
		return Local{Volumes: w.Volumes, Held: w.Units, Problem: w.Broken}
	}
	l := Local{Volumes: w.Volumes, Units: w.Units, Check: w.CheckInForce(), Problem: w.Broken}
	if len(w.Addresses) == 0 {
		return l
	}
	site := pool.SiteOf(t, host)
	address, found := w.Addresses.At(site)
	switch {
	case found:
		l.Address = address
	case site == "":
		l.Problem = "the virtual IP depends on the site, but no pool of the node has that label"
	default:
		l.Problem = "the service has no virtual IP for the site " + site
	}
	return l
}

// IsZero reports whether the node has nothing to do for the service.
func (l Local) IsZero() bool { return l.Equal(Local{}) }

// Equal reports whether all fields are equal.
func (l Local) Equal(other Local) bool {
	sameUnits := slices.Equal(l.Units, other.Units) && slices.Equal(l.Held, other.Held)
	sameValues := l.Address == other.Address && l.Check == other.Check && l.Problem == other.Problem
	return sameUnits && sameValues && slices.Equal(l.Volumes, other.Volumes)
}

// Obstacle is a reason why a node cannot run a service.
type Obstacle struct {
	Kind ObstacleKind
	Text string
}

// ObstacleKind tells where an obstacle has to be removed.
type ObstacleKind string

// The kinds.
const (
	Incomplete  ObstacleKind = "incomplete"   // in the keys
	NotAllowed  ObstacleKind = "not-allowed"  // in the settings of the node
	NoneAllowed ObstacleKind = "none-allowed" // likewise, and they allow no part of the service
	Missing     ObstacleKind = "missing"      // on the machine, which lacks a unit, a network, a user or a program
)

// OptionsRefused begins the text of an obstacle that each member has, although only the one with the mount may see it.
const OptionsRefused = "the mount would fail: "

// allowanceLacks begins the text of an obstacle in the allowance.
const allowanceLacks = "the setting " + conf.AllowanceSetting + " lacks "

// LackingWords returns what a member has to add to its allowance, by the text of its obstacles; nil if it needs
// nothing. The text comes from another node and can be shortened, so it only selects among the words of the Spec.
func (w Spec) LackingWords(r symlinktree.Resource, unfit string) []string {
	_, list, lacks := strings.Cut(unfit, allowanceLacks)
	if !lacks {
		return nil
	}
	all := w.AllowanceWords(r)
	named := strings.Split(list, ", ")
	if slices.ContainsFunc(named, func(word string) bool { return !slices.Contains(all, word) }) {
		return all
	}
	return named
}

// Obstacles returns those that follow from the keys and from the allowance of the node.
func (l Local) Obstacles(allowed conf.Allowance) (list []Obstacle) {
	if l.Problem != "" {
		list = append(list, Obstacle{Incomplete, l.Problem})
	}
	if lacking := l.forbidden(allowed); len(lacking) > 0 {
		text := allowanceLacks + strings.Join(lacking, ", ")
		kind := NoneAllowed
		if l.HasAllowedPart(allowed) {
			kind = NotAllowed
		}
		list = append(list, Obstacle{kind, text})
	}
	return list
}

// forbidden returns what the allowance would have to include.
func (l Local) forbidden(allowed conf.Allowance) (words []string) {
	need := func(word string, isAllowed bool) {
		if !isAllowed && !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	for _, v := range l.Volumes {
		if v.Path == "" {
			need("a directory for file systems", allowed.AllowsFilesystems())
			continue
		}
		need(v.Path, allowed.AllowsPath(v.Path))
		for _, option := range input.Words(v.Options) {
			need(option, allowed.AllowsOption(option))
		}
	}
	for _, unit := range slices.Concat(l.Units, l.Held) {
		need(unit, allowed.AllowsUnit(unit))
	}
	if l.Address.IsValid() {
		need(l.Address.Addr().String(), allowed.AllowsAddress(l.Address.Addr()))
	}
	return words
}
