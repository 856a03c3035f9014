package rules

import (
	"maps"
	"math"
	"slices"

	"mars/cluster/model/desired"
	"mars/cluster/model/drill"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// noCluster is a tree without links.
type noCluster struct{}

func (noCluster) Get(string) (string, bool)              { return "", false }
func (noCluster) Entry(string) (symlinktree.Entry, bool) { return symlinktree.Entry{}, false }
func (noCluster) List(string) []symlinktree.Entry        { return nil }
func (noCluster) Dirs(string) []string                   { return nil }

// ValidateDesired checks cluster.yaml without a cluster, by the rules of NewDesiredPlan that need no tree. err has the mistakes that
// each cluster refuses. A key that the file lacks keeps its value in the cluster, so what fails only in a new cluster is
// in doubts.
func ValidateDesired(file desired.State) (doubts []error, err error) {
	p := &desiredPlanner{Context: status.Context{Tree: noCluster{}}, file: file, services: NewServiceIndex(noCluster{})}
	p.hasVoters = file.Voters == nil || file.Voters.Count > 0 || len(file.Voters.Nodes) > 0
	p.resolveOff(file.Defaults)
	defaults := file.Defaults.Over(nil)
	p.checkStorable(defaults)
	doubts = p.validateValues("", desired.DefaultsPrefix, defaults)
	if len(p.mistakes) > 0 { // each resource would repeat them
		return doubts, refusal.Join(p.mistakes)
	}
	for _, r := range file.Resources {
		g := &Goal{Resource: r}
		g.Sizes = maps.Clone(r.Sizes) // they get rounded
		p.resolveOff(g.Settings)
		g.Settings = g.Settings.Over(defaults)
		doubts = append(doubts, p.validateResource(g)...)
	}
	return doubts, refusal.Join(p.mistakes)
}

func (p *desiredPlanner) validateResource(g *Goal) (doubts []error) {
	doubts = p.validateValues(g.Name, "", g.Settings)
	if _, hasSize := g.Sizes[volume.First]; !hasSize {
		return append(doubts, p.located(g.Name, "size", refusal.Usage("a new resource needs a size")))
	}
	p.Res = string(g.Name)
	before := len(p.mistakes)
	p.compareSizes(g, map[string]int64{})
	if len(p.mistakes) == before {
		p.checkService(g, desired.Initial(), desired.Initial().With(g.Settings))
	}
	return doubts
}

// validateValues checks the keys of a resource, or of the defaults.
func (p *desiredPlanner) validateValues(r symlinktree.Resource, prefix string, s desired.Settings) (doubts []error) {
	want := desired.Initial().With(s)
	members := want.Copies.Copies
	if members == 0 {
		members = math.MaxInt // copies: manual
	}
	for _, k := range s.Keys() {
		err := checkWithoutCluster(k, want, members, p.hasVoters)
		if err != nil && r != "" && dependsOnMissingKey(k, s) && p.hasVoters {
			doubts = append(doubts, p.located(r, k.Name, err))
		} else {
			p.check(r, prefix+k.Name, err)
		}
	}
	if r != "" && want.Failover.Enabled() && p.file.Voters == nil {
		doubts = append(doubts, p.located(r, desired.AutoFailover.Name, refusal.Usage("it needs voters, and the file names none")))
	}
	if r != "" && want.Drills.Every > 0 && want.Drills.Check == "" && len(want.Service.Volumes) == 0 {
		doubts = append(doubts, p.located(r, desired.Rehearse.Name, drill.ErrNothingToTest))
	}
	return doubts
}

// dependsOnMissingKey reports whether the check of a key reads another one that the settings lack.
func dependsOnMissingKey(k *desired.Key, s desired.Settings) bool {
	reads := map[*desired.Key][]*desired.Key{
		desired.SyncMode:     {desired.Copies},
		desired.AutoFailover: {desired.SyncMode},
	}
	return slices.ContainsFunc(reads[k], func(other *desired.Key) bool { return !s.Has(other) })
}
