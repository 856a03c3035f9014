package status

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/model/policy"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// targetConditions is the part of Conditions about named targets.
var targetConditions table

// The conditions of targetConditions.
var (
	condTargetDiffers = targetConditions.add("target-differs", Warning, "",
		"the backup target {name} is a different directory on {on} than on {others}, although all have it at "+
			"{address}",
		"a restore from one directory lacks the archives in the other. "+
			"Mount the share where it is missing, and run the action there. "+
			"The second {name} in the action stands for the stored address. "+
			"If the directories differ on purpose, add --unshared",
		"marsadm set-target {name} {name} --create", "{on}", reportedByEachNode)
	condTargetUnshared = targetConditions.add("target-unshared", Info, "",
		"the backup target {name} is a different directory on {on} than on {others}, although all have it at "+
			"{address}",
		"a restore from one directory lacks the archives in the other. "+
			"If a share was not mounted, mount it and run on that node: marsadm set-target {name} {name} --create. "+
			"The second {name} stands for the stored address. "+
			"If the directories differ on purpose, use --unshared instead of --create",
		"", "")
)

// findTargets warns of a node that writes archives to a directory of its own, while the others share one at that path.
// That points to a missing mount, whereas other addresses were chosen.
func findTargets(x *finder) {
	for _, d := range differingTargets(x) {
		if d.missesShare {
			d.report(x, condTargetDiffers)
		}
	}
}

// findTargetNotes explains the other targets whose path leads to different directories. Each node can have its own
// one on purpose. They concern the cluster, so only the report of this node has them.
func findTargetNotes(x *finder) {
	if x.Host != x.Node {
		return
	}
	for _, d := range differingTargets(x) {
		if !d.missesShare {
			d.report(x, condTargetUnshared)
		}
	}
}

// targetDifference is a desired target whose path leads to another directory on one host than on some others.
type targetDifference struct {
	name, address string
	host          string
	others        []string
	missesShare   bool // the host archives there, and only the others share their directory
}

func (d targetDifference) report(x *finder, condition *Condition) {
	x.Add(condition, schema.Target.Of(d.host, d.name).Path, "name", d.name, "address", d.address,
		"on", d.host, "others", strings.Join(d.others, ", "))
}

func differingTargets(x *finder) (list []targetDifference) {
	hostsOf := map[string][]string{}
	for _, host := range symlinktree.Hosts(x.Tree) {
		for at := range schema.Target.Row.In(x.Tree.List(schema.HostStatusDir.Of(host).Path)) {
			if !trust.IsBackup(x.Tree, host) {
				hostsOf[at.Key] = append(hostsOf[at.Key], host)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hostsOf)) {
		if d, found := differenceOf(x, name, hostsOf[name]); found {
			list = append(list, d)
		}
	}
	return list
}

// differenceOf names a host that misses a share. Otherwise it names the one that differs from the most others, and of
// these the last one to set the target.
func differenceOf(x *finder, name string, hosts []string) (d targetDifference, found bool) {
	stampOf := func(host string) symlinktree.Stamp { return x.Stamp(schema.Target.Of(host, name).Path) }
	states := map[string]schema.TargetState{}
	for _, host := range hosts {
		states[host] = schema.Target.Of(host, name).Get(x.Tree)
	}
	opponents := map[string][]string{}
	shares := map[string]bool{}
	for _, host := range hosts {
		for _, other := range hosts {
			samePath := states[host].Address == states[other].Address && filepath.IsAbs(states[host].Address)
			switch {
			case !samePath || host == other:
			case policy.TargetsDiffer(states[host], states[other]):
				opponents[host] = append(opponents[host], other)
			case states[host].Identities != "" && states[other].Identities != "":
				shares[host] = true
			}
		}
	}
	policies := func(r symlinktree.Resource) bool { return policy.Wanted(x.Tree, r).Archive.Target == name }
	if len(opponents) == 0 || !slices.ContainsFunc(symlinktree.Resources(x.Tree), policies) {
		return d, false
	}
	missing := lists.Filter(hosts, func(host string) bool {
		othersShare := slices.ContainsFunc(opponents[host], func(other string) bool { return shares[other] })
		return !shares[host] && othersShare && archivesIn(x, host, states[host].Address)
	})
	if len(missing) > 0 {
		hosts = missing
	}
	odd := slices.MaxFunc(hosts, func(a, b string) int {
		return cmp.Or(len(opponents[a])-len(opponents[b]), cmp.Compare(stampOf(a), stampOf(b)))
	})
	return targetDifference{name: name, address: states[odd].Address, host: odd, others: opponents[odd], missesShare: len(missing) > 0}, true
}

// archivesIn reports whether a host writes the archive of any resource to an address.
func archivesIn(x *finder, host, address string) bool {
	return slices.ContainsFunc(symlinktree.Resources(x.Tree), func(r symlinktree.Resource) bool {
		return schema.Archived.Of(r, host).Get(x.Tree).Target == address
	})
}
