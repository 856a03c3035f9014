package desired

import (
	"slices"
	"strconv"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// An apply or a restore --all that fails leaves a record of its remaining work. An administrator can do that work with
// other commands, so the record only tells where to look, and the tree tells what is still missing.

// WholeCluster stands for the voters and the defaults in a list of resources.
const WholeCluster = ""

// The keys that belong to no resource.
const (
	VotersKey      = "voters"
	DefaultsPrefix = "defaults."
)

// LeftByApply returns the resources of a record that are missing, or still differ from the applied file.
func LeftByApply(t symlinktree.Reader, record schema.UnfinishedCommand) []string {
	return left(record, func(name string) bool {
		if name == WholeCluster {
			return !clusterHas(t, record.Wants[name])
		}
		return !resourceHas(t, symlinktree.Resource(name), record.Wants[name])
	})
}

// LeftByRestore returns the resources of a record that still lack their data or their settings.
func LeftByRestore(t symlinktree.Reader, record schema.UnfinishedCommand) []string {
	return left(record, func(name string) bool {
		if name == WholeCluster {
			return len(schema.Voters.Get(t).Nodes) == 0 && len(Defaults(t)) == 0
		}
		return !isRestored(t, symlinktree.Resource(name))
	})
}

// left returns the resources of a record that have work. A partial record cannot show that all work is done, so its
// resources count until the command is repeated.
func left(record schema.UnfinishedCommand, hasWork func(name string) bool) []string {
	names := lists.Filter(record.Resources, hasWork)
	if len(names) == 0 && record.Partial {
		return record.Resources
	}
	return names
}

func isRestored(t symlinktree.Reader, r symlinktree.Resource) bool {
	_, incomplete := schema.CloneOf(t, r)
	if incomplete || len(SizesOf(t, r)) == 0 || schema.Unconfigured.Of(r).Exists(t) {
		return false
	}
	origin := schema.OriginOf(t, r)
	hasOrigin := origin != nil && origin.Dir != ""
	return hasOrigin || diskstate.UnwrittenDoubt(t, r) != ""
}

// clusterHas reports whether the voters and the defaults have some values. The voters can be given as their number.
func clusterHas(t symlinktree.Reader, wants map[string]string) bool {
	if want, given := wants[VotersKey]; given {
		voters := schema.Voters.Get(t)
		if want != setting.VoterNames(voters) && want != strconv.Itoa(len(voters.Nodes)) {
			return false
		}
	}
	defaults := Defaults(t)
	return !slices.ContainsFunc(Keys, func(k *Key) bool {
		want, given := wants[DefaultsPrefix+k.Name]
		return given && want != defaults.Text(k, strings.Clone)
	})
}

// resourceHas reports whether a resource exists, and its keys have some values. A volume may be larger.
func resourceHas(t symlinktree.Reader, r symlinktree.Resource, wants map[string]string) bool {
	sizes := SizesOf(t, r)
	if len(sizes) == 0 {
		return false
	}
	met := map[string]bool{}
	for name, size := range sizes {
		want, err := parseSize(wants[SizeKey(name)])
		met[SizeKey(name)] = err == nil && size >= want
	}
	spec := SpecOf(t, r)
	for _, k := range keysWith(Settings(wants).volumeNames()) {
		met[k.Name] = spec.Text(k) == wants[k.Name]
	}
	for key := range wants {
		if !met[key] {
			return false
		}
	}
	return true
}
