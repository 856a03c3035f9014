package plan

import (
	"testing"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// fencedBy gives the node a device, and the fence for a designation; 0: no fence.
func fencedBy(order symlinktree.Stamp) func(*Facts) {
	return func(f *Facts) {
		f.Requests = &RequestFacts{Fence: failover.Fenced{Order: order}, HasDevice: true}
	}
}

func TestRequests(t *testing.T) {
	const (
		waits   = "wait for disk true; "
		fails   = "wait for disk false; "
		fenced  = "say:" + message.KeyFenced + "; "
		refused = "refuse clients: the primary is a"
	)
	serves := all(leading, fencedBy(0))
	noDevice := func(f *Facts) { f.Requests.HasDevice = false }
	disklessClient := func(f *Facts) { f.Remote = &remoteFacts{Own: &OwnAttachment{}} }
	handsOver := func(f *Facts) {
		f.Remote = &remoteFacts{Live: LiveFacts{Running: &RunningHandover{}}}
	}
	runRows(t, []row{
		{"primary", leadingTree(), serves, waits + "admit clients"},
		{"another node is designated", leadingTree("primary", "a"), serves, fails + "demote; " + refused},
		{"a former member is", leadingTree("primary", "a", "data-a", symlinktree.Deleted), serves, fails + "redesignate; admit clients"},
		{"opener", nil, all(fencedBy(0), disklessClient), fails + "admit clients"},
		{"live handover", leadingTree(), all(serves, handsOver), fails + "cancel handover; admit clients"},
		{"marsd stops", leadingTree(), all(serves, marsdStops, func(f *Facts) { f.Busy = "demote" }), fails + "admit clients"},
		{"it leaves the device", leadingTree(), all(serves, marsdStops, func(f *Facts) { f.Busy = "leave" }), waits + "admit clients"},
		{"rewind", leadingTree(), all(serves, rewindWaits), waits + "close-device; refuse clients: the device is being rolled back"},
		{"refused rewind", leadingTree(), all(serves, rewindWaits, func(f *Facts) { f.Rewind.InUse = true }),
			waits + "refuse rewind; admit clients"},

		{"the tree lacks the order of the fence", leadingTree(), all(leading, fencedBy(1<<62)), waits + fenced + "admit clients"},
		{"designated again", leadingTree(), all(leading, fencedBy(1)), waits + "lift fence; admit clients"},
		{"fenced primary", leadingTree("primary", "a"), all(leading, fencedBy(1), noDevice), fails + "demote; " + fenced + refused},
		{"fenced device", nil, fencedBy(1), fails + fenced + refused},
		{"ordinary secondary", nil, all(fencedBy(1), noDevice), fails + "lift fence; " + refused},
		{"fenced opener", nil, all(fencedBy(1), disklessClient), fails + "lift fence; admit clients"},
	})
}

func TestSyncMode(t *testing.T) {
	promised := func(members int) func(*Facts) {
		return func(f *Facts) {
			f.SyncMode = &SyncModeFacts{Promise: schema.Promise{Members: members}}
		}
	}
	primary := all(leading, promised(1))
	leased := func(members int) func(*Facts) {
		return all(primary, func(f *Facts) { f.SyncMode.LeasedMembers = members })
	}
	record := func(r schema.RoleRecord) func(*Facts) {
		return all(primary, func(f *Facts) { f.Failover = &FailoverFacts{Record: r, HasRules: true} })
	}
	alone := schema.RoleRecord{Holder: "b", Phase: schema.RoleHeld, Limits: schema.RoleLimits{Sync: 1, After: failover.DefaultAfter}}
	held := alone
	held.Standbys = []schema.Standby{{Node: "a"}}
	off := schema.RoleRecord{Phase: schema.RoleOff}
	manual := leadingTree("sync-mode", "sync,1")
	automatic := with(manual, "defaults/auto-failover", `{"switch":"on"}`)
	const counts = "flush awaits 1 members, report, confirm durably"
	runRows(t, []row{
		{"async", leadingTree(), primary, "flush awaits 0 members"},
		{"before the device appears", manual, all(primary, func(f *Facts) { f.Exported = false }), counts + "; export"},
		{"the promise outlasts the designation", leadingTree("primary", "a"), primary, "flush awaits 1 members; demote"},
		{"a lease delays a weaker mode", leadingTree(), leased(1), "flush awaits 1 members"},
		{"a lease delays fewer members", manual, leased(2), "flush awaits 2 members, report, confirm durably"},
		{"a lease allows more members", leadingTree("sync-mode", "sync,2"), leased(1), "flush awaits 2 members, report, confirm durably"},
		{"it ends on a secondary", nil, promised(1), "flush awaits 0 members"},
		{"successor", leadingTree("primary", "a", "replay-a", "log-000000002-a,10,0", "version-000000002-a", version(2, "a", 10, v1)), primary,
			"flush awaits 1 members, fails for a; demote"},

		// Automatic failover is turned on, and off again.
		{"no standby yet", automatic, record(alone), "flush awaits standbys, too few, confirm durably; update record"},
		{"standby", automatic, record(held), "flush awaits standbys, confirm durably; update record"},
		{"new limits", with(automatic, "sync-mode", "sync,2"), record(held), "flush awaits 2 members, report, confirm durably; update record"},
		{"switched off", manual, record(held), counts + "; update record"},
		{"the record has ended", manual, record(off), counts + "; lift rules; update record"},
		{"a deposed node keeps its rules", manual, all(record(off), losesRecord), counts + "; update record; demote"},
	})
}
