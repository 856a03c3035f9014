package finding

import (
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/desired"
	"mars/cluster/internal/model/failover"
	"mars/cluster/internal/model/setting"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// SyncDurableConditions is the part of status.Conditions about the setting sync-durable.
var SyncDurableConditions = []Row{
	{"sync-durable-ignored", Warning, "",
		"sync-durable is not in force: {member} runs a version before 0.7, and confirms writes before they are on its disk",
		"a power failure of both nodes can lose flushed writes if the primary does not come back. " +
			"Upgrade {member}, or turn the setting off with the action",
		"marsadm set-sync-durable {res} off", "{on}"},
}

// FindSyncDurable reports the secondaries that ignore sync-durable while a FLUSH waits for members.
func FindSyncDurable(x *Finder) {
	link := schema.SyncDurable.Of(x.Res)
	if !link.Is(x.Tree, true) || schema.SyncMode.Of(x.Res).Get(x.Tree).Members == 0 {
		return
	}
	for _, m := range failover.IgnoreSyncDurable(x.Tree, x.secondaries()) {
		x.Add("sync-durable-ignored", link.Path, "member", m, "on", x.OrderingHost(x.Host, x.Members))
	}
}

// secondaries returns the members apart from the designated primary.
func (x *Finder) secondaries() []string {
	return lists.Filter(x.Members, func(m string) bool { return m != x.Designated() })
}

// durability judges the key sync-durable. An unreachable member confirms nothing, and reads the setting when it is back.
func (j Judge) durability(*desired.Key) setting.Judgment {
	link := schema.SyncDurable.Of(j.Res)
	if !link.Get(j.Tree) || schema.SyncMode.Of(j.Res).Get(j.Tree).Members == 0 {
		return met
	}
	if f := j.found("sync-durable-ignored"); f != nil {
		return setting.Failing(f.Problem)
	}
	for _, m := range j.secondaries() {
		follows := link.Exists(j.Tree) || buildtag.Has(j.Tree, m, buildtag.Level08) // the default comes with its upgrade
		if follows && !j.Silent(m) && !schema.ConfirmsDurably.Of(j.Res, m).Get(j.Tree) {
			return setting.Pending("it is not in force on " + m + " yet")
		}
	}
	return met
}
