package rules

import (
	"maps"
	"strings"
	"testing"

	"mars/cluster/command/rules/rulestest"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

// served has the primary a, the replica b, the node c without a replica, and the backup node d.
var served = remoteWithLinks(rulestest.TwoMembers.With("actual-a/is-primary", "1"),
	memtree.Tree{"ips/ip-c": "10.0.0.3", "ips/ip-d": "10.0.0.4", "todo-global/backup-d": "r"})

func remoteWithLinks(t, links memtree.Tree) memtree.Tree {
	t = maps.Clone(t)
	maps.Copy(t, links)
	return t
}

// wantRefusal checks that err contains text; "" stands for no error.
func wantRefusal(t *testing.T, name string, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || (err != nil && !strings.Contains(err.Error(), text)) {
		t.Errorf("%s: %v, want %q", name, err, text)
	}
}

func checkLive(t memtree.Tree, to string, ignoreSync bool) error {
	return CheckPrimary(t, PrimaryInput{Res: "r", Host: to, IgnoreSync: ignoreSync, Live: true})
}

// Both an attachment and a live handover need a primary that logs, and this release on all full members.
func TestCheckServed(t *testing.T) {
	for name, c := range map[string]struct {
		tree memtree.Tree
		want string
	}{
		"no designation":    {served.With("primary", ""), "no primary"},
		"no actual primary": {served.With("actual-a/is-primary", "0"), "no primary"},
		"emergency":         {served.With("actual-a/is-emergency", "1"), "emergency mode"},
	} {
		wantRefusal(t, name+", open", CheckOpen(c.tree, "r", "b", schema.Attachment{}), c.want)
		wantRefusal(t, name+", live", checkLive(c.tree, "b", false), c.want)
	}
}

func TestCheckOpen(t *testing.T) {
	const order = `{"id":"5"}`
	used := served.With("actual-a/open-count", "1")
	for _, c := range []struct {
		name, host     string
		tree           memtree.Tree
		plain, migrate string
	}{
		{"without a replica", "c", served, "", ""},
		{"backup node", "d", served, "no full member", "no full member"},
		{"stranger", "e", served, "no full member", "no full member"},
		{"the order of a backup node", "c", served.With("open-d", order), "", ""},
		{"another opening", "c", served.With("open-b", order), "open on b", ""},
		{"users on the primary", "c", used, "open on a", ""},
		{"... with an opening", "c", used.With("open-a", order), "open on a", ""},
		{"... with a successor", "c", used.With("open-b", order), "open on b and a", "open on b and a"},
		{"... get an opening", "a", used, "", ""},
		{"... after another writer", "a", used.With("actual-a/serving", `{"writer":"5"}`), "have not seen", "have not seen"},
		{"users on a former primary", "b", served.With("actual-b/open-count", "1"), "have not seen", "have not seen"},
		{"a reader", "c", served.With("open-b", `{"id":"5","read_only":true}`), "", ""},
		{"... on the primary", "c", used.With("open-a", `{"id":"5","read_only":true}`), "", ""},
		{"a mount", "c", used.With("actual-a/device-users", "mounted on /srv (ext4)"), "open on a", "cannot migrate"},
		{"... on an opener", "c", served.With("open-b", order, "opened-b", `{"id":"5","users":"mounted on /srv (xfs)"}`), "open on b", "cannot migrate"},
		{"during a sync", "b", served.With("syncstatus-b", "0"), "", ""},
	} {
		wantRefusal(t, c.name, CheckOpen(c.tree, "r", c.host, schema.Attachment{}), c.plain)
		wantRefusal(t, c.name+", migrate", CheckOpen(c.tree, "r", c.host, schema.Attachment{Migrate: true}), c.migrate)
	}
}

func TestCheckOpenReadOnly(t *testing.T) {
	reader, migrates := schema.Attachment{ReadOnly: true}, served.With("actual-a/open-count", "1", "open-b", `{"id":"5"}`)
	wantRefusal(t, "beside a migration", CheckOpen(migrates, "r", "c", reader), "")
}

func TestCheckLive(t *testing.T) {
	syncing := rulestest.ThreeMembers.With("syncstatus-c", "0")
	probed := served.With("open-c", `{"id":"5"}`, "opened-c", `{"id":"5","probed":7,"unreached":true}`)
	for _, c := range []struct {
		name, to string
		tree     memtree.Tree
		want     string
	}{
		{"in use and behind", "b", rulestest.ThreeMembers.With("actual-a/open-count", "1"), ""},
		{"backup node", "d", served, "backup node"},
		{"paused", "b", served.With("todo-b/allow-replay", "0"), "replay is paused"},
		{"delayed", "b", served.With("todo-b/replay-delay", "60"), "60 s old"},
		{"services", "b", served.With("systemd-start-unit", "db.service", "systemd-want", "a"), "services move"},
		{"an opener without a line", "b", probed.With("actual-a/serving", `{"to":"b","began":7}`), "cannot reach b"},
		{"... in an earlier handover", "b", probed.With("actual-a/serving", `{"to":"b","began":8}`), ""},
		{"own sync", "c", syncing, "not finished"},
		{"another sync", "b", syncing, "c is still syncing"},
	} {
		wantRefusal(t, c.name, checkLive(c.tree, c.to, false), c.want)
	}
	wantRefusal(t, "an ignored sync", checkLive(syncing, "b", true), "")
}

func TestIsFollowed(t *testing.T) {
	for o, want := range map[remote.Attachment]bool{
		{Host: "b"}: true,
		{Host: "c"}: false,
		{Host: "b", Attachment: schema.Attachment{Auto: true}}:    false,
		{Host: "b", Attachment: schema.Attachment{Closing: true}}: false,
	} {
		if on, off := IsFollowed(served.With("defaults/follow", "1"), "r", o), IsFollowed(served, "r", o); on != want || off {
			t.Errorf("%+v: %v with set-follow, %v without", o, on, off)
		}
	}
}
