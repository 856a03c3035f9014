package status

import (
	"slices"
	"time"

	"mars/cluster/model/policy"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// stepLimit is how long a policy can wait for a step that a running marsd takes in its next round.
const stepLimit = 5 * time.Minute

// findStalledSteps reports such steps after their limit. Any other problem can be their cause, and takes their place.
// The reports can be nil.
func findStalledSteps(x *finder, failover *AutoFailoverReport, app *ServiceReport) {
	if slices.ContainsFunc(x.Findings, func(f Finding) bool { return f.Severity > Info }) {
		return
	}
	if _, incomplete := schema.CloneOf(x.Tree, x.Res); incomplete {
		return
	}
	findStalledKeepers(x, policy.Retention, schema.WantedRetention.Of(x.Res).Path)
	findStalledKeepers(x, policy.Archive, schema.WantedArchive.Of(x.Res).Path)
	if failover == nil { // otherwise the role record has the mode
		findStalledSyncMode(x)
	}
	if app != nil {
		findStalledChecks(x)
	}
}

// isOverdue reports whether a member has been at work for stepLimit since the last change of some links.
func isOverdue(x *finder, member string, links ...string) bool {
	beginnings := []string{
		schema.Alive.Of(member).Path,
		schema.Disk.Of(x.Res, member).Path,
		schema.IsAttached.Of(x.Res, member).Path,
		schema.IsPrimary.Of(x.Res, member).Path,
	}
	isRecent := func(link string) bool {
		e, _ := x.Tree.Entry(link) // a deletion is a change, too
		return e.Stamp != 0 && x.Age(e.Stamp) <= stepLimit
	}
	return !x.Silent(member) && !slices.ContainsFunc(slices.Concat(beginnings, links), isRecent)
}

// findStalledKeepers reports the keepers that have not taken a longer policy, or whose recovery window does not grow.
func findStalledKeepers(x *finder, k policy.Kind, link string) {
	if !policy.Wanted(x.Tree, x.Res).Has(k) {
		return
	}
	res := x.policies()
	keepers := res.Keepers(k)
	hasBegun := func(m policy.Member) bool {
		return m.Covers(k, res.Wanted) && (k == policy.Archive || m.RecoveryWindowGrows)
	}
	if slices.ContainsFunc(keepers, hasBegun) {
		return
	}
	for _, m := range keepers {
		changes := []string{link, schema.IsSyncing.Of(x.Res, m.Host).Path}
		if m.Covers(k, res.Wanted) { // the link tells since when its recovery window stalls
			changes = append(changes, schema.Retained.Of(x.Res, m.Host).Path)
		}
		if x.Synced(m.Host) && isOverdue(x, m.Host, changes...) {
			x.Add(unmetCondition[k], link, "desired", res.Wanted.Words(k), "cause", m.Host+" has not begun yet", "on", m.Host)
		}
	}
}

func findStalledSyncMode(x *finder) {
	primary := x.Designated()
	wanted := schema.SyncMode.Of(x.Res)
	if wanted.Get(x.Tree).Members == 0 || !x.is(schema.IsPrimary, primary) {
		return
	}
	inForce := schema.SyncModeInForce.Of(x.Res, primary)
	if inForce.Get(x.Tree).Members > 0 || !isOverdue(x, primary, wanted.Path, inForce.Path) {
		return
	}
	f := x.Add(CondFlushWillWait, wanted.Path, "member", primary, "mode", wanted.Get(x.Tree).String(),
		"needed", "marsd on "+primary, "cause", "that marsd has not put the mode in force", "command", revive(x, primary), "at", primary)
	f.Effect = "flushed writes may exist only on " + primary + ". Look in the journal for an error about the sync mode"
}

func findStalledChecks(x *finder) {
	for _, m := range uncheckedMembers(x) {
		if isOverdue(x, m, serviceLinks(x)...) {
			x.Add(condServiceUnfit, schema.Service.Of(x.Res, m).Path, "member", m, "cause", "its marsd has not checked the settings of the service")
		}
	}
}

// serviceLinks returns the links whose change makes the members check the service again.
func serviceLinks(x *finder) []string {
	links := []string{
		schema.ServiceUnits.Of(x.Res).Path,
		schema.ServiceAddress.Of(x.Res).Path,
		schema.ServiceCheck.Of(x.Res).Path,
		schema.ServiceHeld.Of(x.Res).Path,
		schema.StartUnit.Of(x.Res).Path,
	}
	names := []string{volume.First}
	for _, v := range schema.Layout.Of(x.Res).Get(x.Tree).Volumes() {
		names = append(names, v.Name)
	}
	for _, name := range names {
		links = append(links, service.FilesystemLink(x.Res, name).Path, service.MountLink(x.Res, name).Path)
	}
	return links
}
