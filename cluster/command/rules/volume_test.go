package rules_test

import (
	"fmt"
	"strings"
	"testing"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/command/rules/rulestest"
	"mars/internal/format/volume"
	"mars/internal/testkit/memtree"
)

const withWAL = "volumes=:4096+wal:131072"

// present is rulestest.ThreeMembers with the present release on each host.
var present = func() memtree.Tree {
	t := rulestest.ThreeMembers.With()
	for _, m := range []string{"a", "b", "c"} {
		t["actual-"+m+"/buildtag"] = "marsd-userspace[test]"
	}
	return t
}()

// cLacksWAL is present with the further volume wal, for which c has no disk.
var cLacksWAL = present.With("size", withWAL, "syncstatus-a", "135168", "syncstatus-b", "135168",
	"todo-a/volume-disk-wal", "4096,equal,/wal", "todo-b/volume-disk-wal", "4096,copy,/wal")

// withRoot returns a copy of a tree with another value of a link outside the resource.
func withRoot(t memtree.Tree, path, value string) memtree.Tree {
	t = t.With()
	t[path] = value
	return t
}

// wantRefusal checks that err contains a text; "" stands for no error.
func wantRefusal(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: %v, want %q", name, err, want)
	}
}

func TestCheckAddVolume(t *testing.T) {
	forked := present.With(rulestest.StandsAt("b", 2, "b", 50, rulestest.Holding("a", 1, "a", 600, "")[1])...)
	for _, c := range []struct {
		name   string
		tree   memtree.Tree
		silent []string
		force  bool
		want   string
	}{
		{"members lag", present, nil, false, ""},
		{"a member lacks a volume", cLacksWAL, nil, false, ""},
		{"designated only", present.With("actual-a/is-primary", "0"), nil, true, "only the actual primary"},
		{"another host is designated", present.With("primary", "b"), nil, true, "only the actual primary"},
		{"older release", withRoot(present, "actual-b/buildtag", "marsd-userspace"), nil, true, "run on b"},
		{"the original", withRoot(present, "actual-c/buildtag", "mars0.1astable(1)"), nil, true, "run on c"},
		{"no build tag", rulestest.ThreeMembers, nil, true, "run on a b c"},
		{"split brain", forked, nil, true, "split brain"},
		{"emergency mode", present.With("actual-a/is-emergency", "1"), nil, true, "emergency mode"},
		{"rewind", present.With("actual-a/rewinding", "running,"), nil, true, "rollback"},
		{"silent member", present, []string{"c"}, false, "c does not answer"},
		{"silent member, forced", present, []string{"c"}, true, ""},
		{"silent guest", present, []string{"d"}, false, ""},
	} {
		wantRefusal(t, c.name, rules.CheckAddVolume(c.tree, rules.LayoutInput{Res: "r", Host: "a", Name: "new", Silent: c.silent, Force: c.force}), c.want)
	}
}

func TestNewLayout(t *testing.T) {
	for length, tooLong := range map[int]bool{61: false, 62: true} { // with the name of the resource
		_, err := rules.NewLayout(present.With("size", "1048576"), "r", strings.Repeat("v", length), 1<<20)
		if (err != nil && strings.Contains(err.Error(), "more than 63 characters")) != tooLong {
			t.Errorf("a name of %d characters: %v", length, err)
		}
	}
	many, grown := volume.Plain(4096), volume.Plain(4096)
	for i := 1; i < volume.Max; i++ {
		many = many.Grow(fmt.Sprint("v", i), 4096)
	}
	for i := int64(2); len(grown.String()) < volume.MaxText-20; i++ {
		grown = grown.Grow("w", i*4096).Grow(volume.First, i*4096)
	}
	for _, c := range []struct {
		name, size, volume string
		bytes              int64
		want               string
	}{
		{"plain", "4096", "wal", 1 << 20, ""},
		{"too small", "4096", "wal", rules.MinDisk, "too few"},
		{"too large", "4096", "wal", 1 << 62, "too large"},
		{"broken size", "x", "wal", 1 << 20, "not known"},
		{"too many", many.String(), "wal", 1 << 20, "no resource can have more"},
		{"one was removed", many.Remove("v3").String(), "wal", 1 << 20, ""},
		{"long text", grown.String(), "a-name-of-twenty-bytes", 1 << 20, "too often"},
		{"same variable", "volumes=:4096+a-b:4096", "a_b", 1 << 20, "has the volume a-b"},
	} {
		_, err := rules.NewLayout(present.With("size", c.size), "r", c.volume, c.bytes)
		wantRefusal(t, c.name, err, c.want)
	}
}

// TestPlanForgetDisks: no link of an interrupted command declares a disk equal to a new volume.
func TestPlanForgetDisks(t *testing.T) {
	const link = "todo-b/volume-disk-wal"
	for _, c := range []struct {
		name, value, silent string
		deleted             bool
		want                string
	}{
		{"no link", "", "", false, ""},
		{"of an interrupted command", "4096,equal,/old", "", true, ""},
		{"of a removed volume", "1024,equal,/old", "b", false, ""},
		{"unknown, on a silent member", "", "b", true, ""},
		{"known, on a silent member", "4096,equal,/old", "b", false, "unfinished add-volume"},
	} {
		batch, err := rules.PlanForgetDisks(present.With(link, c.value), rules.LayoutInput{Res: "r", Host: "a", Name: "wal", Silent: []string{c.silent}})
		wantRefusal(t, c.name, err, c.want)
		if deleted := len(batch) == 1 && batch[0] == change.Delete("resource-r/"+link); deleted != c.deleted || len(batch) > 1 {
			t.Errorf("%s: %v, want deleted = %v", c.name, batch, c.deleted)
		}
	}
}

// TestPrimaryWithLackingMember: a member that lacks a volume becomes primary by force only. It delays a handover only while
// it copies.
func TestPrimaryWithLackingMember(t *testing.T) {
	paused := cLacksWAL.With("todo-c/connect", "0")
	for _, c := range []struct {
		name, host string
		tree       memtree.Tree
		force      bool
		want       string
	}{
		{"handover", "c", cLacksWAL, false, "c lacks the volume r.wal"},
		{"forced", "c", paused, true, ""},
		{"forced, in the first volume", "c", paused.With("syncstatus-c", "0"), true, "not finished"},
		{"another member has no disk", "b", cLacksWAL, false, ""},
		{"another member copies", "b", cLacksWAL.With("todo-c/volume-disk-wal", "4096,copy,/wal"), false, "c is still syncing"},
	} {
		wantRefusal(t, c.name, rules.CheckPrimary(c.tree, rules.PrimaryInput{Res: "r", Host: c.host, Force: c.force}), c.want)
	}
}

func TestVolumesDiffer(t *testing.T) {
	for _, c := range []struct {
		name, host string
		tree       memtree.Tree
		want       bool
	}{
		{"one volume", "b", present, false},
		{"copied", "b", cLacksWAL, false},
		{"never had it", "c", cLacksWAL, false},
		{"added on both sides", "b", cLacksWAL.With("todo-b/volume-disk-wal", "4096,equal,/wal"), true},
		{"its link was deleted", "b", cLacksWAL.With("todo-b/volume-disk-wal", ""), true},
		{"another volume there", "b", cLacksWAL.With("actual-b/replica-size", "volumes=:4096+index:131072"), true},
	} {
		if got := rules.VolumesDiffer(c.tree, "r", c.host, "a"); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// TestUnequal: the disks of a resource count as equal only when each has all of the log, and no member is primary.
func TestUnequal(t *testing.T) {
	closed := rulestest.TwoMembers.With("actual-a/is-primary", "0")
	for name, tree := range map[string]memtree.Tree{
		"":                        closed,
		"primary":                 closed.With("actual-a/is-primary", "1"),
		"replay is behind":        closed.With("replay-b", "log-000000001-a,50,0"),
		"replay is under way":     closed.With("replay-b", "log-000000001-a,100,5"),
		"not written back":        closed.With("replay-a", "log-000000001-a,90,10"),
		"the disk has failed":     closed.With("replay-a", "log-000000001-a,90,10", "actual-a/disk-error", "-5"),
		"the log is longer":       closed.With("version-000000001-a", rulestest.V1late),
		"the end is not verified": closed.With("actual-a/log-recovered", "0"),
	} {
		if missing, err := rules.Unequal(tree, "r", "a"); (missing == "" && err == nil) != (name == "") {
			t.Errorf("%q: %q, %v", name, missing, err)
		}
	}
}
