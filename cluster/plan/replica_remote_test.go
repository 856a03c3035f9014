package plan

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

type remoteFacts = RemoteFacts

// remoteRow is a row with RemoteFacts. The link primary names b, and the pairs in links are newer than all others.
type remoteRow struct {
	name   string
	links  []string
	facts  func(*Facts)
	remote func(*remoteFacts)
	want   string
}

func (r remoteRow) snapshot(t *testing.T) *symlinktree.Snapshot {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "b"})
	if err != nil {
		t.Fatal(err)
	}
	set := func(path, value string) {
		if err := tree.Set(path, value); err != nil {
			t.Fatal(err)
		}
	}
	for _, host := range []string{"a", "b", "c"} {
		set(schema.Address.Of(host).Path, "127.0.0.1")
	}
	for path, value := range merged(base, leadingTree()) {
		set("resource-r0/"+path, value)
	}
	for pair := range slices.Chunk(r.links, 2) {
		set("resource-r0/"+pair[0], pair[1])
	}
	if old, ok := schema.PrevPrimary.Of("r0").Lookup(tree); ok { // its live handover has designated b
		set(schema.Serving.Of("r0", old).To(schema.ServingState{Handed: schema.Primary.Of("r0").Read(tree).Stamp}))
	}
	return tree.Snapshot()
}

func (r remoteRow) run(t *testing.T) {
	s := r.snapshot(t)
	facts := &remoteFacts{Attachments: remote.Attachments(s, "r0")}
	facts.Live.Refusal = func(schema.LiveHandover) error { return nil }
	if order, ok := remote.AttachmentOn(s, "r0", "b"); ok {
		facts.Own = &OwnAttachment{ID: order.ID, Primary: "b", Writes: true, Flushed: true, HasDevice: true}
	}
	if r.remote != nil {
		r.remote(facts)
	}
	if h := facts.Live.Running; h != nil {
		order := schema.LiveOrder.Of("r0").Read(s)
		h.Goal = HandoverGoal{LiveHandover: schema.LiveHandover{To: "c"}, Order: order.Stamp,
			Designation: schema.Primary.Of("r0").Read(s).Stamp}
	}
	f := caughtUpFacts()
	r.facts(&f)
	f.Remote = facts
	row{want: r.want}.check(t, s, f)
}

func hasClient(f *Facts) { f.OpenCount = 1 }

func TestLiveHandover(t *testing.T) {
	ordered := []string{"live-handover", `{"to":"c"}`}
	opened := []string{"open-b", `{"id":"5","auto":true}`}
	begun := slices.Concat(ordered, opened)
	openedOnC := []string{"open-c", `{"id":"6"}`}
	handed := []string{strings.TrimPrefix(schema.PrevPrimary.Of("r0").Path, "resource-r0/"), "a",
		"replay-b", "log-000000001-a,100,0", "version-000000002-b", symlinktree.Deleted}
	runs := func(h RunningHandover) func(*remoteFacts) {
		return func(r *remoteFacts) { r.Live.Running = &h }
	}
	announced := runs(RunningHandover{})
	caughtUp := runs(RunningHandover{Started: true, CaughtUp: true})
	follows := func(r *remoteFacts) {
		r.Writer = 6
		r.Live.FollowTo = "c"
	}
	stops := func(r *remoteFacts) { r.Stop.Wanted = true }
	followsC := append([]string{"defaults/follow", "1"}, openedOnC...)
	failsOver := []string{"defaults/auto-failover", `{"switch":"on"}`}
	shutsDown := func(standbys ...schema.Standby) func(*Facts) {
		record := schema.RoleRecord{Holder: "b", Phase: schema.RoleHeld, Standbys: standbys}
		return all(leading, func(f *Facts) {
			f.Failover = &FailoverFacts{Record: record, ShutsDown: true}
		})
	}
	standbyC := schema.Standby{Node: "c"}
	for _, r := range []remoteRow{
		// The steps of one handover.
		{"no order", nil, leading, nil, ""},
		{"ordered", ordered, leading, nil, "start handover to c"},
		{"the device forwards", begun, leading, announced, "catch up; serve opening"},
		{"the disks catch up", begun, leading, runs(RunningHandover{Started: true}), "serve opening"},
		{"the writes pause", begun, all(leading, rotationDue), caughtUp, "hand over"},
		{"clients of the opening keep no role", append([]string{"primary", "c"}, opened...), all(leading, hasClient), nil,
			"serve opening; demote"},
		{"other clients keep it", []string{"primary", "c"}, all(leading, hasClient), nil, "say:inf-primary"},
		{"the next primary begins", handed, idle, nil, "start logging log-000000002-b"},

		// Obstacles.
		{"silent member", ordered, all(leading, func(f *Facts) { f.Alive = nil }), nil, "fail handover: c is unreachable"},
		{"refused", ordered, leading, func(r *remoteFacts) {
			r.Live.Refusal = func(schema.LiveHandover) error { return errors.New("c syncs") }
		}, "fail handover: c syncs"},
		{"a grant comes first", begun, leading, func(r *remoteFacts) {
			announced(r)
			r.WriterDue = true
			r.LogWorks = true
		}, "serve opening; grant"},
		{"no demotion could follow", begun, all(leading, inTransition), caughtUp, "resume writes"},
		{"too slow", begun, leading, runs(RunningHandover{Started: true, Err: errors.New("c lags")}),
			"fail handover: c lags; serve opening"},
		{"order withdrawn", opened, leading, caughtUp, "cancel handover; serve opening"},
		{"opening closed", ordered, leading, caughtUp, "cancel handover; start handover to c"},
		{"a rewind yields", ordered, all(leading, rewindWaits), nil, "start handover to c; refuse rewind"},
		{"the role returns", handed, idle, func(r *remoteFacts) {
			r.Live.ReturnDue = true
			r.Live.MayReturn = true
		}, "return role to a"},

		// Handovers without an order.
		{"the writer has moved", openedOnC, leading, follows, "start handover to c"},
		{"after a failure", openedOnC, leading, func(r *remoteFacts) {
			follows(r)
			r.Live.RetryWaits = true
		}, ""},
		{"after a return", openedOnC, leading, func(r *remoteFacts) {
			follows(r)
			r.Live.Followed = r.Writer
		}, "note return from c"},
		{"the machine shuts down", failsOver, shutsDown(standbyC), stops, "update record; start handover to c"},
		{"it shuts down without a standby", failsOver, shutsDown(), stops, "update record; allow stop"},
		{"it shuts down under a client", failsOver, all(shutsDown(standbyC), hasClient), stops, "update record; allow stop"},
		{"it shuts down during a pause", []string{"defaults/auto-failover", `{"switch":"pause"}`}, shutsDown(standbyC), stops,
			"update record; allow stop"},
		{"marsd stops", followsC, leading, stops, "start handover to c"},
		{"marsd stops under a client", followsC, all(leading, hasClient), stops, "allow stop"},
		{"marsd stops, and the opener has failed", followsC, leading, func(r *remoteFacts) {
			r.Stop = StopFacts{Wanted: true, Failed: []string{"c"}}
		}, "start handover to a"},
	} {
		t.Run(r.name, r.run)
	}
}

// A read-only attachment on the primary replaces its block devices, and ends when they are writable again.
func TestReadOnlyAttachment(t *testing.T) {
	type own = OwnAttachment
	open := []string{"open-b", `{"id":"5","read_only":true}`}
	closing := []string{"open-b", `{"id":"5","read_only":true,"closing":true}`}
	writable := func(o *own) { o.WritableBlock = true }
	readOnly := func(o *own) { o.ReadOnlyBlock = true }
	withoutSetting := func(o *own) {
		o.WritableBlock = true
		o.LooksReadOnly = false
	}
	reader := func(unused bool, block func(*own)) func(*remoteFacts) {
		return func(r *remoteFacts) {
			r.Unused = unused
			r.Claimed = unused
			r.Own.LooksReadOnly = true
			r.Own.Writes = false
			block(r.Own)
		}
	}
	leftover := all(leading, func(f *Facts) { f.Held = true })
	for _, r := range []remoteRow{
		{"begins", open, leading, reader(true, writable), "serve opening; remake-block-device"},
		{"begins under a user", open, leading, reader(false, writable), "serve opening"},
		{"begins without the setting", open, leading, reader(true, withoutSetting), "serve opening"},
		{"has begun", open, leading, reader(true, readOnly), "serve opening"},
		{"closing", closing, leading, reader(true, readOnly), "remake-block-device"},
		{"closing under a user", closing, leading, reader(false, readOnly), "serve opening"},
		{"closing after a restart", closing, leftover, reader(true, func(*own) {}), "serve opening"},
		{"the writable device appears", closing, leading, reader(true, func(o *own) { o.Attaching = true }), ""},
		{"ends", closing, leading, reader(true, writable), "end opening"},
	} {
		t.Run(r.name, r.run)
	}
}

func TestAttachment(t *testing.T) {
	open := []string{"open-b", `{"id":"5"}`}
	closing := []string{"open-b", `{"id":"5","closing":true}`}
	migration := []string{"open-c", `{"id":"6","migrate":true}`}
	noUsers := func(r *remoteFacts) { r.Unused = true }
	unusedAnd := func(apply func(*OwnAttachment)) func(*remoteFacts) {
		return func(r *remoteFacts) {
			noUsers(r)
			apply(r.Own)
		}
	}
	for _, r := range []remoteRow{
		{"connected", open, leading, noUsers, "serve opening"},
		{"not connected", open, leading, func(r *remoteFacts) { r.Own.Primary = "" }, ""},
		{"new layout", open, leading, func(r *remoteFacts) { r.Own.LayoutChanged = true }, "serve opening; close-volumes"},
		{"closing under a user", closing, leading, nil, "serve opening"},
		{"closing", closing, leading, noUsers, "end opening"},
		{"closing with writes", closing, leading, unusedAnd(func(o *OwnAttachment) { o.Flushed = false }),
			"flush opening; claim-device"},
		{"closing without the right", closing, leading, unusedAnd(func(o *OwnAttachment) { o.Writes = false }), "claim-device"},
		{"closing and stale", closing, leading, unusedAnd(func(o *OwnAttachment) { o.Stale = true }), "close-device"},
		{"marsd stops", open, all(leading, func(f *Facts) { f.Closing = true }), nil, "leave"},
		{"no log for a grant", nil, leading, func(r *remoteFacts) { r.WriterDue = true }, "inherit right"},
		{"migration from a used device", migration, leading, nil, "count users for 6"},
		{"migration from an unused device", migration, leading, noUsers, "claim-device"},
	} {
		t.Run(r.name, r.run)
	}
}
