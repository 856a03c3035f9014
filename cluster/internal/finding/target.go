package finding

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/internal/model/trust"
	"mars/cluster/internal/model/wish"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// TargetConditions is the part of status.Conditions about named targets.
var TargetConditions = []Row{
	{"target-differs", Warning, "", "the target {name} is another directory on {on} than on {others}, although all have it at {address}",
		"a restore from one of them lacks the archives in the other. Mount the share where it is missing, and run the action there. " +
			"If the directories differ on purpose, add --unshared",
		"marsadm set-target {name} {name} --create", "{on}"},
}

// FindTargets reports the wished targets whose path leads to different directories. That points to a missing mount,
// whereas other addresses were chosen.
func FindTargets(x *Finder) {
	hostsOf := map[string][]string{}
	for _, host := range symlinktree.Hosts(x.Tree) {
		for at := range schema.Target.Row.In(x.Tree.List(schema.HostStatusDir.Of(host).Path)) {
			if !trust.IsBackup(x.Tree, host) {
				hostsOf[at.Key] = append(hostsOf[at.Key], host)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hostsOf)) {
		findOtherDirectory(x, name, hostsOf[name])
	}
}

// findOtherDirectory blames the host that differs from the most others, and of these the last one to set the target.
func findOtherDirectory(x *Finder, name string, hosts []string) {
	stampOf := func(host string) symlinktree.Stamp { return x.Stamp(schema.Target.Of(host, name).Path) }
	states := map[string]schema.TargetState{}
	for _, host := range hosts {
		states[host] = schema.Target.Of(host, name).Get(x.Tree)
	}
	opponents := map[string][]string{}
	for _, host := range hosts {
		for _, other := range hosts {
			samePath := states[host].Address == states[other].Address && filepath.IsAbs(states[host].Address)
			if samePath && wish.TargetsDiffer(states[host], states[other]) {
				opponents[host] = append(opponents[host], other)
			}
		}
	}
	wishes := func(r symlinktree.Resource) bool { return wish.Wanted(x.Tree, r).Archive.Target == name }
	if len(opponents) == 0 || !slices.ContainsFunc(symlinktree.Resources(x.Tree), wishes) {
		return
	}
	odd := slices.MaxFunc(hosts, func(a, b string) int {
		return cmp.Or(len(opponents[a])-len(opponents[b]), cmp.Compare(stampOf(a), stampOf(b)))
	})
	x.Add("target-differs", schema.Target.Of(odd, name).Path, "name", name, "address", states[odd].Address,
		"on", odd, "others", strings.Join(opponents[odd], ", "))
}
