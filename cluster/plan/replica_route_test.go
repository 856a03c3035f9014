package plan

import (
	"slices"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

type routeFacts = RouteFacts

func routed(facts routeFacts) func(*Facts) {
	return func(f *Facts) { f.Route = &facts }
}

func losesRecord(f *Facts) { f.Deposed = true }
func marsdStops(f *Facts)  { f.Closing = true }

func TestWriterLock(t *testing.T) {
	closed := all(leading, routed(routeFacts{HasDevice: true}))
	open := all(leading, routed(routeFacts{HasDevice: true, WriterLockOpen: true}))
	handsOver := []string{"primary", "c"}
	withheld := func(f *Facts) { f.Withheld = true }
	noUsers := func(r *remoteFacts) { r.Unused = true }
	for _, r := range []remoteRow{
		{"a new primary", nil, all(closed, rotationDue), nil, "open gate"},
		{"open", nil, all(open, rotationDue), nil, "use engine; rotate log-000000003-b"},
		{"new layout", nil, all(leading, routed(routeFacts{WriterLockOpen: true, LayoutChanged: true})), nil, "open gate"},
		{"during a transition", nil, all(closed, inTransition), nil, "use engine"},
		{"marsd stops", nil, all(closed, marsdStops), nil, "use engine; demote"},
		{"a handover leaves it open", handsOver, open, nil, "use engine; demote"},
		{"a handover leaves it closed", handsOver, closed, nil, "use engine; demote"},
		{"not primary", nil, all(open, idle), nil, "close gate"},
		{"deposed", nil, all(open, losesRecord), nil, "close gate"},
		{"fenced", nil, all(open, fencedBy(1)), nil, "close gate"},
		{"before a rewind", nil, all(open, withheld), nil, "use engine"},
		{"during a rewind", nil, all(open, withheld, func(f *Facts) { f.Exported = false }), nil, "close gate"},
		{"no device has no hidden user", nil, all(leading, routed(routeFacts{})), noUsers, "forget users"},
		{"a device can have one", nil, open, noUsers, "use engine"},
	} {
		t.Run(r.name, r.run)
	}
}

func TestRoute(t *testing.T) {
	// primary gives the primary an open gate, a device, and further facts.
	primary := func(facts routeFacts) func(*Facts) {
		facts.WriterLockOpen = true
		facts.HasDevice = true
		return all(leading, routed(facts))
	}
	serves := primary(routeFacts{})
	outdated := primary(routeFacts{Outdated: true})
	notBegun := func(r *remoteFacts) { r.Own = nil }
	replaced := func(r *remoteFacts) { r.Own.ID = 4 }
	ordered := []string{"open-b", `{"id":"5"}`}
	orderedAnd := func(links ...string) []string { return slices.Concat(ordered, links) }
	readOnly := []string{"open-b", `{"id":"5","read_only":true}`}
	staleSource := orderedAnd("open-c", `{"id":"4"}`, "opened-c", `{"id":"4","stale":true}`, "actual-b/serving", `{"writer":"4"}`)
	for _, r := range []remoteRow{
		{"ordered", ordered, serves, notBegun, "begin opening 5 read-only=false"},
		{"after a failure", ordered, primary(routeFacts{OpenTried: true}), notBegun, "use engine"},
		{"during a transition", ordered, all(serves, inTransition), notBegun, "use engine"},
		{"device of an earlier marsd", orderedAnd("opened-b", `{"id":"4"}`), serves, notBegun, "begin opening 4 read-only=false"},
		{"deposed", nil, all(leading, losesRecord, routed(routeFacts{HasDevice: true, Outdated: true})), nil,
			"begin opening 0 read-only=false"},
		{"outdated users", ordered, outdated, notBegun, "use engine"},
		{"withdrawn meanwhile", []string{"open-b", `{"id":"5","closing":true}`}, outdated, notBegun, "drop order of opening; use engine"},
		{"read-only under users", readOnly, serves, notBegun, "use engine"},
		{"read-only after a claim", readOnly, serves, func(r *remoteFacts) {
			notBegun(r)
			r.Unused = true
			r.Claimed = true
		}, "begin opening 5 read-only=true"},
		{"handover while another node writes", []string{"open-b", `{"id":"5","auto":true}`}, outdated, func(r *remoteFacts) {
			notBegun(r)
			r.Writer = 6
		}, "begin opening 5 read-only=true"},

		{"the primary serves", orderedAnd("actual-b/is-primary", "1"), serves, nil, "forward to b; serve opening"},
		{"no users", ordered, serves, func(r *remoteFacts) { r.Unused = true }, "forget failures; serve opening"},
		{"order replaced", ordered, serves, replaced, "revoke opening: a forced command or a failover has closed the device"},
		{"revoked", ordered, primary(routeFacts{Revoked: true}), replaced, "serve opening"},
		{"stale source", staleSource, primary(routeFacts{AwaitsWriter: true}), nil, "revoke opening: the source of the migration on c is stale"},
		{"that is not awaited", staleSource, serves, nil, "serve opening"},
	} {
		t.Run(r.name, r.run)
	}
}

func TestAnnouncedHandover(t *testing.T) {
	announced := func(to string, links ...string) []string {
		_, serving := schema.Serving.Of("r0", "a").To(schema.ServingState{To: to, Began: 7})
		return append(links, "primary", "a", "actual-a/is-primary", "1", "actual-a/serving", serving,
			"replay-b", base["replay-b"], "version-000000002-b", symlinktree.Deleted)
	}
	opened := announced("c", "open-b", `{"id":"5"}`)
	fresh := routed(routeFacts{})
	hurries := routed(routeFacts{Hurries: true})
	for _, r := range []remoteRow{
		{"the next primary", announced("b"), fresh, nil, "use engine; hurry true"},
		{"it hurries", announced("b"), hurries, nil, "use engine"},
		{"another member is next", announced("c"), hurries, nil, "use engine; hurry false"},
		{"an opener", opened, fresh, nil, "forward to a; probe c; serve opening"},
		{"it probes", opened, routed(routeFacts{Probed: 7}), nil, "forward to a; serve opening"},
		{"a later handover", opened, routed(routeFacts{Probed: 6}), nil, "forward to a; stop probe; probe c; serve opening"},
		{"a designation overrules it", []string{"primary", "a"}, all(leading, fresh), func(r *remoteFacts) {
			r.Live.Running = &RunningHandover{}
		}, "abandon handover"},
	} {
		t.Run(r.name, r.run)
	}
}
