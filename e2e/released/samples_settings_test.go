//go:build e2e

package released

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The features of this file are what a cluster stores beside the data: keys, events, services and voters.

// keysFeature has the keys of the nodes. The releases before 0.3 have none, and today's marsd pins them at its start.
var keysFeature = feature{
	name: "keys", since: release01,
	record: func(x *scene) {
		for _, n := range x.nodes() {
			if x.sample.hasSince(release03) {
				x.a.WaitFor("knows the key of "+n.Name, func() bool { return keyOf(x.a, n) != "" })
			}
			x.expect(n.Name, []byte(keyOf(x.a, n)))
		}
	},
	check: func(x *scene) {
		for _, n := range x.nodes() {
			key, stored := keyOf(n, n), string(x.expected(n.Name))
			if key == "" {
				x.t.Fatalf("%s has pinned no key", n.Name)
			}
			if stored != "" && key != stored {
				x.t.Errorf("%s has the key %s, want %s", n.Name, key, stored)
			}
			x.a.WaitFor("knows the key of "+n.Name, func() bool { return keyOf(x.a, n) == key })
		}
	},
}

// keyOf returns the key of a node as another one knows it.
func keyOf(on, of *rig.Node) string { return on.Link(schema.Key.Of(of.Name).Path) }

// unitsFeature is a systemd unit without a template, from before a node had to allow it.
var unitsFeature = feature{
	name: "units", since: release01, until: release02,
	record: func(x *scene) { x.create(sampleDiskSize, x.b) },
	// The link is that of set-systemd-unit, which would also call the systemd of the recording machine.
	beforeEnd: func(x *scene) {
		link := schema.StartUnit.Of(symlinktree.Resource(x.res)).Path
		x.a.Adm("set-link", "sample.service", x.a.Root()+"/"+link, "--force")
		x.b.WaitFor("knows the unit", func() bool { return x.b.Link(link) != "" })
	},
	check: func(x *scene) {
		for _, n := range []*rig.Node{x.a, x.b} {
			n.WaitFor("has checked its units", func() bool { return n.Link(schema.UnitsChecked.Of(n.Name).Path) == "1" })
			if got := x.link(n, "local-"+n.Name+"/units"); got != "sample.service" {
				x.t.Errorf("%s allows the units %q, want sample.service", n.Name, got)
			}
		}
	},
}

// eventsFeature has the events of a resource on all nodes, also on one that is no member.
var eventsFeature = feature{
	name: "events", since: release07,
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b)
		x.b.Adm("primary", x.res)
		x.b.Adm("set-sync-mode", x.res, "near")
		for _, n := range x.nodes() {
			n.WaitFor("has the events", func() bool {
				text := n.Adm("events", x.res)
				return strings.Contains(text, "handover") && strings.Contains(text, "set-sync-mode")
			})
			x.expect(n.Name, []byte(n.Adm("events", x.res, "--json", sinceEver)))
		}
	},
	check: func(x *scene) {
		for _, n := range x.nodes() {
			stored := parseEvents(x, x.expected(n.Name))
			got := parseEvents(x, []byte(n.Adm("events", x.res, "--json", sinceEver)))
			for _, event := range stored {
				if !slices.Contains(got, event) {
					x.t.Errorf("%s lacks the event %+v in %+v", n.Name, event, got)
				}
			}
		}
	},
}

const sinceEver = "--since=" + sampleRetention

// sampleEvent has the fields of an event that do not depend on the wording of a release.
type sampleEvent struct{ ID, Time, Node, Kind, Command, Result string }

// parseEvents returns the events in the output of events --json, which has to have some.
func parseEvents(x *scene, output []byte) []sampleEvent {
	x.t.Helper()
	var list struct{ Events []sampleEvent }
	if err := json.Unmarshal(output, &list); err != nil || len(list.Events) == 0 {
		x.t.Fatalf("no events (%v):\n%s", err, output)
	}
	return list.Events
}

// serviceFeature has the keys of a service. No node allows the service, so none mounts or starts anything.
var serviceFeature = feature{
	name: "service", since: release06,
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b)
		x.expectDevices("newest", x.a, x.res)
		x.a.Adm("set-filesystem", x.res, "ext4")
		x.a.Adm("set-mount", x.res, "/srv/sample")
		x.a.Adm("set-units", x.res, "sample.service")
		x.a.Adm("set-address", x.res, "192.0.2.10/24")
		if x.sample.hasSince(release07) {
			x.a.Adm("set-health-check", x.res, "http")
		}
	},
	afterEnd: expectExport,
	check: func(x *scene) {
		x.wantDevices("newest", x.a, x.res)
		wantExport(x)
		rig.WantSaid(x.a, 0, "--allow-services", "status", x.res)
	},
}

// expectExport stores what export prints, without the resources of other features.
func expectExport(x *scene) {
	x.t.Helper()
	head, resources, _ := strings.Cut(x.a.Adm("export"), "\nresources:\n")
	own := regexp.MustCompile(`(?m)^  ` + x.res + `:.*\n(    .*\n)*`).FindString(resources)
	if own == "" {
		x.t.Fatalf("export lacks %s:\n%s", x.res, resources)
	}
	x.expect("export", []byte(head+"\nresources:\n"+own))
}

// wantExport checks that export prints each line that it has printed in the release, in the same order.
func wantExport(x *scene) {
	x.t.Helper()
	exported := x.a.Adm("export")
	rest := strings.Split(exported, "\n")
	for line := range strings.SplitSeq(string(x.expected("export")), "\n") {
		at := slices.Index(rest, line)
		if at < 0 {
			x.t.Fatalf("export lacks the line %q:\n%s", line, exported)
		}
		rest = rest[at+1:]
	}
}

// votersState has voters, and defaults with automatic failover, a retention and an archive.
const votersState = `voters: 3
defaults:
  copies: 2
  sync-mode: sync 1
  auto-failover: on
  retention: ` + sampleRetention + `
  archive: {target: offsite, keep: ` + sampleRetention + `, interval: 10m}
`

// votersFeature has voters, a named backup target, and a resource that has got its desired state from the defaults.
var votersFeature = feature{
	name: "voters", since: release05,
	record: func(x *scene) {
		for _, n := range x.nodes() {
			n.Adm("set-target", "offsite", x.target())
			x.a.WaitFor("knows the target of "+n.Name, func() bool { return x.a.Link("actual-"+n.Name+"/target-offsite") != "" })
		}
		file := x.a.Path("cluster.yaml")
		rig.WriteFile(x.t, file, 0o600, votersState)
		x.a.Adm("apply", file)
		x.a.Adm("create-resource", x.res, "--size=1M", "--on=hosta,hostb")
		awaitRoles(x)
		x.a.Adm("archive", "wait", x.res)
		x.fill(x.a, x.res, "initial")
		x.a.Adm("mark", x.res, "released")
		x.a.Adm("archive", "wait", x.res)
		x.expectDevices("newest", x.a, x.res)
	},
	afterEnd: expectExport,
	check: func(x *scene) {
		wantExport(x)
		primary, _ := awaitRoles(x)
		x.wantDevices("newest", primary, x.res)
		x.write(primary, x.res, "today", 3, 10)
		x.expectDevices("today", primary, x.res)

		primary.Adm("archive", "wait", x.res)
		for name, options := range map[string][]string{"newest": {"--at=released"}, "today": nil} {
			restored := x.t.TempDir() + "/restored"
			x.c.Adm(append([]string{"restore", "offsite", restored}, options...)...)
			rig.Same(x.t, "the archive, compared with "+name, rig.ReadFile(x.t, restored), x.image(name, 0))
		}

		primary, standby := awaitRoles(x)
		primary.Kill()
		x.wantDevices("today", standby, x.res)
	},
}

// awaitRoles waits until the resource would fail over, and returns its primary and its standby. On a busy machine the
// voters may have exchanged the two.
func awaitRoles(x *scene) (primary, standby *rig.Node) {
	x.t.Helper()
	primary, standby = x.a, x.b
	x.a.WaitFor("knows a standby of "+x.res, func() bool {
		if !x.serves(primary, x.res) {
			primary, standby = standby, primary
			return false
		}
		return strings.Contains(primary.Adm("status", x.res), "would fail over to "+standby.Name)
	})
	return primary, standby
}
