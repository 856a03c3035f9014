package ops

import (
	"maps"
	"slices"

	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file checks the keys of a service in a dry run. The members check only keys that are stored.

// previewService compares changed keys with the allowance of this node, and tells what remains unchecked.
func (w worker) previewService(g rules.Goal) {
	now := desired.SpecOf(w.Tree, w.Res)
	want := now.With(g.Settings)
	spec := specOf(want.Service)
	if !spec.Exists() || !slices.ContainsFunc(now.Differing(want), (*desired.Key).IsOfService) {
		return
	}
	allowed, known := w.ownAllowance()
	canBeMember := g.Request != nil || slices.Contains(symlinktree.Members(w.Tree, w.Res), w.Node)
	if known && canBeMember {
		for _, obstacle := range spec.On(w.Tree, w.Node).Obstacles(allowed) {
			w.command.Warn("%s could not run the service of %s: %s", w.Node, w.Res, obstacle.Text)
		}
	}
	w.command.Inform("%s: a dry run cannot check that each member allows the service, and has its units and its network", w.Res)
}

// ownAllowance returns the setting of this node, if its file has one and marsd has that in force.
func (w worker) ownAllowance() (allowed conf.Allowance, known bool) {
	lines, _ := conf.ReadFile(w.Env.SettingsFile()) // then the setting is unknown
	var words []string
	for _, l := range lines {
		if l.Name == conf.AllowanceSetting {
			words = append(words, input.Words(l.Value)...)
		}
	}
	inForce := len(words) > 0 && schema.Allowance.Of(w.Node).Is(w.Tree, service.AllowanceDigest(words))
	allowed, err := conf.ParseAllowance(words)
	return allowed, inForce && err == nil
}

// specOf returns the service spec that checked keys will be once they are stored.
func specOf(keys desired.Service) service.Spec {
	spec := service.Spec{Units: input.Words(keys.Units)}
	spec.Addresses, _ = conf.ParseAddresses(keys.Address) // it fails only without an address
	for _, name := range slices.Sorted(maps.Keys(keys.Volumes)) {
		if v := keys.Volumes[name]; v.HasKeys() {
			spec.Volumes = append(spec.Volumes, v)
		}
	}
	return spec
}
