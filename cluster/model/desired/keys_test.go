package desired

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/setting"
	"mars/internal/testkit/memtree"
)

// withoutKey has the rows that are no key of a resource, by their reason.
var withoutKey = map[string]string{
	"it is a key of the cluster": "voters",
	"it belongs to one replica, whose node the file does not name": `emergency-limit resource-traffic-limit connect-pref-list
		replay-delay disk replay`,
	"only its node may set it":                     "retention protection archive allowed-units systemd-unit target",
	"it follows the role":                          "systemd-want",
	"it depends on the node, the line or a client": "traffic-limit sync-limit enabled-net-compressions nbd-default-export",
	"a file or an archive must not admit nodes":    "key backup admission",
	"marsd ignores it":                             "disabled-digests enabled-log-compressions disabled-log-digests disabled-net-digests link",
}

func TestEachRowHasAKeyOrAReason(t *testing.T) {
	excused := strings.Fields(strings.Join(slices.Collect(maps.Values(withoutKey)), " "))
	for _, row := range setting.Rows() {
		if slices.ContainsFunc(Keys, func(k *Key) bool { return k.Link == row.Links[0].Row }) == slices.Contains(excused, row.Key) {
			t.Errorf("%s needs either a key or a reason", row.Command)
		}
	}
}

func TestKeyReplacesItsDefaultWhole(t *testing.T) {
	defaults := Settings{"copies": "03", "retention": "1d", "retention.daily": "7", "archive": "t", "archive.keep": "7d", "later-key": "x"}
	got := Settings{"retention": "48h", "archive": "off", "archive.keep": "1h"}.Over(defaults)
	if want := (Settings{"copies": "3", "retention": "2d", "archive": "off"}); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// Archives keep this text for years.
func TestDocumentOfVersion1(t *testing.T) {
	stored := []byte(`{"version":1,"settings":{"activation":"on","archive":"t","archive.keep":"7d","auto-failover":"on",` +
		`"auto-failover.max-loss":"5s","block-size":"512","check-limits":"default","copies":"manual","follow":"off","pool":"off",` +
		`"replace-after":"off","retention":"off","spread":"off","sync-mode":"near 1 50","verify-interval":"off"},"members":1,` +
		`"defaults":{"copies":"3"},"voters":["a","b","c"]}`)
	tree := memtree.Tree{"defaults/voters": `{"nodes":["a","b","c"],"id":"1"}`, "defaults/new-resources": `{"copies":"3"}`}.With(
		"data-a", "/dev/x", "sync-mode", "near,1,50", "defaults/archive", `{"target":"t","keep":604800}`,
		"defaults/auto-failover", `{"switch":"pause","flapped":true,"max_loss":5000000000}`)
	withLaterKeys := bytes.Replace(stored, []byte(`"block-size"`), []byte(`"auto-resync":"on","block-size"`), 1)
	withLaterKeys = bytes.Replace(withLaterKeys, []byte(`"sync-mode"`), []byte(`"sync-durable":"on","sync-mode"`), 1)
	withLaterKeys = bytes.Replace(withLaterKeys, []byte(`"replace-after"`), []byte(`"rehearse":"off","replace-after"`), 1)
	withLaterKeys = bytes.Replace(withLaterKeys, []byte(`"copies":"manual"`), []byte(`"checksums":"on","copies":"manual"`), 1)
	withLaterKeys = bytes.Replace(withLaterKeys, []byte(`"verify-interval":"off"`), []byte(`"verify-interval":"30d"`), 1)
	withLaterKeys = bytes.Replace(withLaterKeys, []byte(`"spread"`), []byte(`"rpo":"off","rto":"off","spread"`), 1)
	withLaterKeys = bytes.Replace(withLaterKeys, []byte(`]}`), []byte(`],"safe_defaults":true}`), 1)
	if got := Document(tree, "r"); !bytes.Equal(got, withLaterKeys) {
		t.Errorf("the document is %s", got)
	}
	if d, err := ParseDocument(stored); err != nil || len(Initial().With(d.Settings).Differing(SpecOf(tree, "r"))) > 0 {
		t.Errorf("it reads as %v, %v", d, err)
	}
	for right, wrong := range map[string]string{`"version":1`: `"version":2`, "7d": "long", `"3"`: `"-3"`, "]}": ""} {
		if _, err := ParseDocument(bytes.Replace(stored, []byte(right), []byte(wrong), 1)); err == nil {
			t.Errorf("%q passes in the place of %q", wrong, right)
		}
	}
}

// Version 0.7 has stored its defaults as if they were chosen. A restore must not take the unsafe ones for a choice, and must
// not let the new default of min-copies block commits.
func TestDefaultsOfOlderDocument(t *testing.T) {
	const settings = `{"version":1,"settings":{"auto-failover":"on","auto-resync":"off","sync-durable":"off","sync-mode":"sync 1"}`
	for end, isOlder := range map[string]bool{`}`: true, `,"safe_defaults":true}`: false} {
		d, err := ParseDocument([]byte(settings + end))
		s := Initial().With(d.Settings)
		if err != nil || s.SyncDurable != isOlder || s.AutoResync != isOlder || s.TakesDefaultMinCopies() == isOlder {
			t.Errorf("the document that ends with %s gives %+v, %v", end, s, err)
		}
	}
}
