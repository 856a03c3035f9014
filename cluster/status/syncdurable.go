package status

import (
	"mars/cluster/model/buildtag"
	"mars/cluster/model/desired"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// secondaries returns the members apart from the designated primary.
func (x *finder) secondaries() []string {
	return lists.Filter(x.Members, func(m string) bool { return m != x.Designated() })
}

// durability judges the key sync-durable. An unreachable member confirms nothing, and reads the setting when it is back.
func (j judge) durability(*desired.Key) setting.Judgment {
	link := schema.SyncDurable.Of(j.Res)
	if !link.Get(j.Tree) || schema.SyncMode.Of(j.Res).Get(j.Tree).Members == 0 {
		return met
	}
	for _, m := range j.secondaries() {
		follows := link.Exists(j.Tree) || buildtag.AllHave(j.Tree, buildtag.Level08, m) // the default comes with its upgrade
		if follows && !j.Silent(m) && !schema.ConfirmsDurably.Of(j.Res, m).Get(j.Tree) {
			return setting.Pending("it is not in force on " + m + " yet")
		}
	}
	return met
}
