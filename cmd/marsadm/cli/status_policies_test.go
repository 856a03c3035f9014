package cli

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/message"
	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/testkit/treetext"
)

// currentPair returns a node that knows the healthy pair, whose members run this release, and further trees of testdata.
func currentPair(t *testing.T, node string, trees ...string) *rig {
	r := newRig(t, node)
	for _, name := range append([]string{"pair"}, trees...) {
		_, parts := treetext.ReadParts(t, "testdata/base/"+name+".txt")
		r.put(parts[0].Body)
	}
	for _, host := range []string{"hosta", "hostb"} {
		r.put(fmt.Sprintf(`actual-%[1]s/buildtag -> %[2]s
actual-%[1]s/pool-p -> {"build":%[2]q,"kind":"dir","limit":1073741824,"backing":1073741824,"free":1073741824}
actual-%[1]s/target-t -> {"address":"/a"}`, host, "marsd-userspace[test]"))
	}
	return r
}

// judged returns the conditions of the problems in status, and its judgment of a key.
func (r *rig) judged(key string) (conditions []string, wanted status.WishReport) {
	r.t.Helper()
	var doc statusDocument
	must(r.t, json.Unmarshal([]byte(r.run("status", "--json").out), &doc))
	for _, p := range doc.Problems {
		conditions = append(conditions, p.Condition)
	}
	for _, w := range doc.UnmetWishes {
		if w.Key == key {
			return conditions, w
		}
	}
	return conditions, status.WishReport{State: "met"}
}

// serviceReport returns the link in which a member answers the present keys of the service.
func (r *rig) serviceReport(host, fields string) string {
	return fmt.Sprintf(`resource-r0/actual-%s/service -> {"wish":%q,"designation":%d,%s}`,
		host, service.Wanted(r.tree(), "r0").Digest(), base.UnixNano(), fields)
}

// Each state is on its way just before its limit, and a problem just after it.
func TestExcusesEnd(t *testing.T) {
	const (
		day     = "defaults/retention -> 86400,0,0"
		pitrOfB = "resource-r0/actual-hostb/timeline -> "
	)
	for name, c := range map[string]struct {
		trees          []string
		links, began   string // began is the link of the resource that starts the excuse
		limit          int    // seconds
		key, condition string
	}{
		"the past does not grow": {nil, pitrOfB + `{"keep":86400}`, day, 300, "retention", "retention-unmet"},
		"the past stays short": {nil, pitrOfB + `{"keep":3600,"growing":true} @-1
resource-r0/actual-hostb/wishes -> {"retention":{"Keep":3600000000000}}`, day, 300, "retention", "retention-unmet"},
		"the mode is not in force": {nil, "", "sync-mode -> sync,1", 300, "sync-mode", "flush-will-wait"},
		"the service is unchecked": {nil, "", "defaults/service-units -> db.service", 300, "units", "service-unfit"},
		"the primary is unrecorded": {[]string{"auto"}, "resource-r0/actual-hosta/role-record -> .deleted",
			`defaults/auto-failover -> {"switch":"on"}`, 60, "auto-failover", "no-standby"},
		"a first replica has no disk": {nil, thirdNode + `resource-r0/defaults/copies -> {"copies":3}`,
			`placement -> {"replicas":[{"host":"hostc","pool":"p","id":"c"}]}`, 3600, "copies", "copies-missing"},
	} {
		after := func(seconds int) ([]string, status.WishReport) {
			r := currentPair(t, "hosta", c.trees...)
			r.put(fmt.Sprintf("%s\nresource-r0/%s @-%d", c.links, c.began, seconds))
			if c.key == "units" {
				r.put(r.serviceReport("hosta", `"state":"running"`))
			}
			return r.judged(c.key)
		}
		if conditions, wanted := after(c.limit - 5); slices.Contains(conditions, c.condition) || wanted.State != "on its way" {
			t.Errorf("%s, before the limit: %v, %+v", name, conditions, wanted)
		}
		if conditions, wanted := after(c.limit + 5); !slices.Contains(conditions, c.condition) || wanted.State == "met" {
			t.Errorf("%s, after the limit: %v, %+v", name, conditions, wanted)
		}
	}
}

func TestSyncModeAwaitsFirstStandby(t *testing.T) {
	const record = `{"holder":"hosta","phase":"held","term":1,"limits":{"sync":1,"after":5000000000},"group":"7","version":2}`
	for seconds, want := range map[int]string{55: "on its way", 65: "not met"} {
		r := currentPair(t, "hosta", "auto")
		r.put("resource-r0/actual-hosta/role-record -> " + record)
		r.put(fmt.Sprintf(`resource-r0/defaults/auto-failover -> {"switch":"on"} @-%d`, seconds))
		if conditions, wanted := r.judged("sync-mode"); wanted.State != want || !slices.Contains(conditions, "no-standby") {
			t.Errorf("after %d s: %v, %+v, want %s", seconds, conditions, wanted, want)
		}
	}
}

// A sync mode that lacks a member is a problem, also if min-copies lets the commits go on.
func TestSyncModeLacksMember(t *testing.T) {
	for minCopies, want := range map[int]string{1: "sync-copies-missing", 2: "sync-copies-missing", 3: "flush-will-wait"} {
		r := currentPair(t, "hosta", "auto")
		r.put("resource-r0/sync-mode -> sync,2")
		r.put(fmt.Sprintf(`resource-r0/defaults/auto-failover -> {"switch":"on","min_copies":%d}`, minCopies))
		if conditions, wanted := r.judged("sync-mode"); wanted.State != "not met" || !slices.Equal(conditions, []string{want}) {
			t.Errorf("with min-copies %d: %v, %+v, want only %s", minCopies, conditions, wanted, want)
		}
	}
}

const thirdNode = "ips/ip-hostc -> 10.9.0.3\nactual-hostc/time -> $NOW\nactual-hostc/alive -> 1\n"

func TestJudgmentOfService(t *testing.T) {
	const (
		running  = `"state":"running"`
		stopped  = `"state":"stopped"`
		failed   = `"state":"failed","problem":"exit status 1"`
		notGrown = running + `,"problem":"resize2fs"`
	)
	for name, c := range map[string]struct {
		trees, links, primary, secondary, key, want string
		needsCommand                                bool
	}{
		"it runs":               {"", "", running, stopped, "units", "met", false},
		"it starts":             {"", "", `"state":"starting"`, stopped, "units", "on its way", false},
		"it restarts":           {"", "", `"state":"stopping"`, stopped, "units", "on its way", false},
		"it cannot stop":        {"", "", `"state":"stuck"`, stopped, "units", "not met", false},
		"it is stopped":         {"", "", stopped, stopped, "units", "not met", false},
		"it has failed":         {"", "", failed, stopped, "units", "not met", true},
		"a standby tries it":    {"auto", "", failed, stopped, "units", "not met", false},
		"a key that is off":     {"", "", failed, stopped, "address", "met", false},
		"an unfit member":       {"", "", running, stopped + `,"unfit":"it lacks the unit"`, "units", "not met", true},
		"it is held":            {"", `resource-r0/defaults/service-hold -> {"reason":"restored"}`, stopped, stopped, "units", "not met", true},
		"a small file system":   {"", "", notGrown, stopped, "filesystem", "not met", false},
		"the units beside that": {"", "", notGrown, stopped, "units", "met", false},
	} {
		r := currentPair(t, "hosta", strings.Fields(c.trees)...)
		r.put("resource-r0/defaults/service-units -> db.service\n" + service.FilesystemLink("r0", "").Path + " -> ext4\n" + c.links)
		r.put(r.serviceReport("hosta", c.primary) + "\n" + r.serviceReport("hostb", c.secondary))
		if _, wanted := r.judged(c.key); wanted.State != c.want || wanted.NeedsCommand != c.needsCommand {
			t.Errorf("%s: %+v, want %s, and the need of a command: %v", name, wanted, c.want, c.needsCommand)
		}
	}
}

func TestFilesystemAwaitsGrowth(t *testing.T) {
	const fixedSize = "resource-r0/actual-hosta/msg-" + message.KeyBlockDevice + " -> 1.000000000 1.000000000 it works with its old size"
	for name, c := range map[string]struct {
		level              int
		lacks              int64 // bytes
		links, want, cause string
	}{
		"it has grown":           {8, 0, "", "met", ""},
		"it has the old size":    {8, 4096, "", "on its way", "hosta has not enlarged"},
		"the device cannot grow": {8, 4096, fixedSize, "not met", "old size"},
		"a primary of 0.7":       {7, 4096, "", "met", ""},
	} {
		r := currentPair(t, "hosta")
		r.announce("hosta", c.level)
		r.put(service.FilesystemLink("r0", "").Path + " -> ext4\n" + c.links)
		running := fmt.Sprintf(`"state":"running","grown_to":%d`, schema.Size.Of("r0").Get(r.tree())-c.lacks)
		r.put(r.serviceReport("hosta", running) + "\n" + r.serviceReport("hostb", `"state":"stopped"`))
		if _, wanted := r.judged("filesystem"); wanted.State != c.want || !strings.Contains(wanted.Cause, c.cause) {
			t.Errorf("%s: %+v, want %s because of %q", name, wanted, c.want, c.cause)
		}
	}
}

func TestGuestShowsProblemsOfMembers(t *testing.T) {
	r := currentPair(t, "hostc")
	r.put(thirdNode + "resource-r0/device-hostc -> r0\nresource-r0/actual-hostc/is-primary -> 0\n" + `resource-r0/defaults/copies -> {"copies":3}`)
	if why := r.run("why", "r0").out; !strings.Contains(why, "is a guest") {
		t.Fatalf("hostc is no guest:\n%s", why)
	}
	if conditions, wanted := r.judged("copies"); !slices.Contains(conditions, "copies-missing") || wanted.State != "not met" {
		t.Errorf("status has %v and %+v", conditions, wanted)
	}
}

func TestStatusNamesEachUnfinishedCommand(t *testing.T) {
	r := currentPair(t, "hosta")
	r.put(`defaults/unfinished-apply -> {"host":"hosta","args":["/b"],"failed":true,"resources":["web"],` +
		`"earlier":[{"host":"hosta","args":["/a"],"failed":true,"resources":["mail"]}]} @-1
defaults/unfinished-restore -> {"host":"hosta","args":["t"],"failed":true,"resources":["db"]} @-1`)
	out := r.run("status").out
	for _, want := range []string{"marsadm apply /a", "marsadm apply /b", "marsadm restore t --all"} {
		if !strings.Contains(out, want) {
			t.Errorf("status lacks %q:\n%s", want, out)
		}
	}
}
