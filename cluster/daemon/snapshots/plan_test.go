package snapshots

import (
	"reflect"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/mutants"
)

// ask returns a request with the token T about the snapshot s.
func ask(order schema.SnapshotOrder, change ...func(*request)) []request {
	r := request{SnapshotRequest: schema.SnapshotRequest{Order: order, Name: "s"}, Token: "T"}
	for _, f := range change {
		f(&r)
	}
	return []request{r}
}

func answered(v schema.SnapshotVerdict) func(*request) {
	return func(r *request) { r.Answer.Verdict = v }
}

// has returns the snapshot s of a token.
func has(token string, change ...func(*kept)) []kept {
	s := kept{Info: snapshot.Info{Spec: snapshot.Spec{Name: "s", Token: token}}}
	for _, f := range change {
		f(&s)
	}
	return []kept{s}
}

func TestDecide(t *testing.T) {
	var (
		doubtful      = func(r *request) { r.Doubtful = true }
		expired       = func(r *request) { r.Expired = true }
		inGracePeriod = func(r *request) { r.InGracePeriod = true }
		broken        = func(r *request) { r.SnapshotRequest = schema.SnapshotRequest{} }
		second        = func(r *request) { r.Token = "U" }
		taken         = answered(schema.SnapshotTaken)
		temporary     = func(s *kept) { s.Temporary = true }
		used          = func(s *kept) { s.Users = "mounted" }
		ended         = func(s *kept) { s.Ended, s.Detail = snapshot.ByEmergency, "emergency" }
	)
	say := func(v schema.SnapshotVerdict, text string) []action { return []action{answer{"T", v, text}} }
	drop := remove{Name: "s", Force: true}
	for _, c := range []struct {
		name string
		f    facts
		want []action
	}{
		{"a named snapshot needs no request", facts{Snapshots: has("T"), Closed: "detached"}, nil},
		{"take", facts{Requests: ask(schema.OrderTake)}, []action{take{Spec: snapshot.Spec{Name: "s", Token: "T"}}}},
		{"borrow", facts{Requests: ask(schema.OrderBorrow, func(r *request) { r.Writable = true })}, []action{take{Spec: snapshot.Spec{Name: "s", Token: "T", Writable: true, Temporary: true}}}},
		{"one at a time", facts{Requests: append(ask(schema.OrderTake), ask(schema.OrderTake, second)...)}, []action{take{Spec: snapshot.Spec{Name: "s", Token: "T"}}}},
		{"another one is being taken", facts{Requests: append(ask(schema.OrderTake), ask(schema.OrderTake, second, doubtful)...), Taking: "U"}, say(schema.SnapshotWaits, "marsd takes another snapshot first")},
		{"it is being taken", facts{Requests: ask(schema.OrderTake), Taking: "T", Snapshots: has("T")}, say(schema.SnapshotWaits, "marsd brings the disk to a log position")},
		{"its device is being made", facts{Requests: ask(schema.OrderTake), Snapshots: has("T", func(s *kept) { s.Preparing = true })}, say(schema.SnapshotWaits, "marsd makes the device")},
		{"taken", facts{Requests: ask(schema.OrderTake), Snapshots: has("T")}, say(schema.SnapshotTaken, "")},
		{"ended at once", facts{Requests: ask(schema.OrderTake), Snapshots: has("T", ended)}, say(schema.SnapshotEnded, "emergency")},
		{"the name exists", facts{Requests: ask(schema.OrderTake), Snapshots: has("U")}, say(schema.SnapshotExists, "")},
		{"the name of an ended one exists", facts{Requests: ask(schema.OrderTake), Snapshots: has("U", ended)}, say(schema.SnapshotExists, "emergency")},
		{"a deleted one is not taken again", facts{Requests: ask(schema.OrderTake, taken)}, nil},
		{"a request from before the start waits for its renewal", facts{Requests: ask(schema.OrderTake, doubtful)}, nil},
		{"an expired request takes nothing", facts{Requests: ask(schema.OrderTake, expired), Taking: "T"}, []action{cancelTake{}, forget{"T"}}},
		{"inconsistent", facts{Requests: ask(schema.OrderTake), Refusal: "syncing"}, say(schema.SnapshotRefused, "syncing")},
		{"the request has overtaken the switch", facts{Requests: ask(schema.OrderTake, inGracePeriod), Refusal: "detached"}, say(schema.SnapshotWaits, "detached")},
		{"not open yet", facts{Requests: ask(schema.OrderTake), Closed: "detached"}, say(schema.SnapshotWaits, "the disk is not open yet")},
		{"the engine is not ready", facts{Requests: ask(schema.OrderTake, func(r *request) { r.Pause = "recovers" })}, say(schema.SnapshotWaits, "recovers")},
		{"a name of marsd", facts{Requests: ask(schema.OrderTake, func(r *request) { r.Name = ".v" })}, say(schema.SnapshotRefused, snapshot.CheckName(".v").Error())},

		{"keep", facts{Requests: ask(schema.OrderKeep, taken), Snapshots: has("T", temporary)}, nil},
		{"keep after a restart", facts{Requests: ask(schema.OrderKeep, taken)}, say(schema.SnapshotEnded, "marsd was restarted")},
		{"keep after the lease", facts{Requests: ask(schema.OrderKeep)}, say(schema.SnapshotEnded, "marsadm has not renewed its request in time")},
		{"the first reason stays", facts{Requests: ask(schema.OrderRelease, answered(schema.SnapshotEnded))}, nil},
		{"the lease ends", facts{Requests: ask(schema.OrderKeep, taken, expired), Snapshots: has("T", temporary, used)}, []action{drop, forget{"T"}}},
		{"the request is withdrawn", facts{Orphans: []string{"T"}, Snapshots: has("T", temporary)}, []action{forget{"T"}, drop}},
		{"release", facts{Requests: ask(schema.OrderRelease, taken), Snapshots: has("T", temporary, used)}, []action{remove{"s", "T", true}}},
		{"release of an ended one", facts{Requests: ask(schema.OrderRelease, taken), Snapshots: has("T", temporary, ended)}, append(say(schema.SnapshotEnded, "emergency"), drop)},
		{"a detach ends a temporary one", facts{Requests: ask(schema.OrderKeep, taken), Snapshots: has("T", temporary), Closed: "detached"}, append(say(schema.SnapshotEnded, "detached"), drop)},
		{"release deletes no named one", facts{Requests: ask(schema.OrderRelease, taken), Snapshots: has("T")}, say(schema.SnapshotEnded, "marsd was restarted")},
		{"a broken request deletes nothing", facts{Requests: ask(schema.OrderRelease, broken), Snapshots: has("T", temporary)}, nil},

		{"delete", facts{Requests: ask(schema.OrderDelete), Snapshots: has("U")}, []action{remove{"s", "T", false}}},
		{"delete none", facts{Requests: ask(schema.OrderDelete)}, say(schema.SnapshotDeleted, "")},
		{"delete only once", facts{Requests: ask(schema.OrderForceDelete, answered(schema.SnapshotDeleted)), Snapshots: has("U")}, nil},
		{"an old request deletes nothing", facts{Requests: ask(schema.OrderForceDelete, doubtful), Snapshots: has("U")}, nil},
		{"clients may have just ended", facts{Requests: ask(schema.OrderDelete, inGracePeriod), Snapshots: has("U", used)}, say(schema.SnapshotWaits, "it is in use: mounted")},
		{"in use", facts{Requests: ask(schema.OrderDelete), Snapshots: has("U", used)}, say(schema.SnapshotInUse, "mounted")},
		{"by force", facts{Requests: ask(schema.OrderForceDelete), Snapshots: has("U", used)}, []action{remove{"s", "T", true}}},
		{"a command uses it", facts{Requests: append(ask(schema.OrderDelete), ask(schema.OrderKeep, second, taken)...), Snapshots: has("U", temporary)},
			say(schema.SnapshotInUse, "the command for which it was taken")},
		{"by force under a command", facts{Requests: append(ask(schema.OrderForceDelete), ask(schema.OrderKeep, second, taken)...), Snapshots: has("U", temporary)},
			[]action{answer{"U", schema.SnapshotEnded, "marsadm snapshot-delete has deleted it"}, remove{"s", "T", true}}},
	} {
		if got := decide(c.f); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s:\n got %#v\nwant %#v", c.name, got, c.want)
		}
	}
}

// decideMutants: the table notices when a request is carried out twice, or too late.
var decideMutants = mutants.Group{
	Run: "TestDecide$",
	Mutants: []mutants.Mutant{
		{Name: "an answered request counts again", In: "snapshots.decide", Old: "\t\tcase r.Answer.Final():\n", New: ""},
		{Name: "a request of a killed marsadm counts",
			In: "snapshots.decide", Old: "case r.Doubtful || d.changes:", New: "case d.changes:"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, decideMutants)
}
