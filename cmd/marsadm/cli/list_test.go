package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/schema"
)

// settingCases has a value for each set-* command. The test runs the command with args. If that needs marsd or another
// node, it writes the link instead.
var settingCases = map[string]struct{ args, link, want string }{
	"set-sync-durable":                    {args: "r0 off", want: "off"},
	"set-checksums":                       {args: "r0 off", want: "off"},
	"set-auto-resync":                     {args: "r0 on", want: "on"},
	"set-filesystem":                      {args: "r0 xfs", want: "xfs"},
	"set-mount":                           {args: "r0 /srv/db --owner=db", want: "/srv/db --owner db"},
	"set-units":                           {args: "r0 b,a", want: "b.service a.service"},
	"set-health-check":                    {args: "r0 http --every 1m", want: "http --every 1m"},
	"set-address":                         {args: "r0 192.0.2.10/24", want: "192.0.2.10/24"},
	"set-activation":                      {args: "r0 off", want: "off"},
	"set-auto-failover":                   {args: "r0 off --max-loss=2.5 --to=hostb", want: "off --max-loss 2.5s --to hostb"},
	"set-block-size":                      {args: "r0 4096", want: "4096"},
	"set-rpo":                             {args: "r0 30s", want: "30s"},
	"set-rto":                             {args: "r0 2h", want: "2h"},
	"set-check-limits":                    {args: "r0 lag=60:600", want: "lag=60:600"},
	"set-connect-pref-list":               {args: "r0 hostb", want: "hostb"},
	"set-disabled-digests":                {args: "r0 CHKSUM_MD5", want: "0x00020000"},
	"set-emergency-limit":                 {args: "r0 80", want: "80"},
	"set-global-disabled-log-digests":     {args: "CHKSUM_MD5", want: "0x00020000"},
	"set-global-disabled-net-digests":     {args: "CHKSUM_MD5", want: "0x00020000"},
	"set-global-enabled-log-compressions": {args: "COMPRESS_LZ4", want: "0x02000000"},
	"set-global-enabled-net-compressions": {args: "COMPRESS_LZ4", want: "0x02000000"},
	"set-global-nbd-default-export":       {args: "r0", want: "r0"},
	"set-global-sync-limit-value":         {args: "2", want: "2"},
	"set-link":                            {args: "x userspace/a", want: "x userspace/a"},
	"set-replay-delay":                    {args: "r0 604800", want: "7d"},
	"set-resource-traffic-limit":          {args: "r0 sync 2048", want: "sync 2M"},
	"set-retention":                       {args: "r0 7d --daily=30 --max-size=2G --no-wait", want: "7d --daily 30 --max-size 2G"},
	"set-rehearse":                        {args: "r0 7d --check postgresql", want: "7d --check postgresql"},
	"set-retention-wish":                  {args: "r0 7d --daily=30", want: "7d --daily 30"},
	"set-sync-mode":                       {args: "r0 near 1 50", want: "near 1 50"},
	"set-traffic-limit":                   {args: "log 1024 hostb", want: "log 1M hostb"},
	"set-verify-interval":                 {args: "r0 7d", want: "7d"},

	"set-voters":       {link: `defaults/voters -> {"nodes":["a","b","c"],"id":"1"}`, want: "a b c"},
	"set-admission":    {link: "todo-global/token-required -> 1", want: "token"},
	"set-archive":      {link: `resource-r0/actual-hostb/archive -> {"target":"/b","keep":604800,"lock":172800}`, want: "/b 7d --lock 2d"},
	"set-archive-wish": {link: `actual-hostb/target-t -> {"address":"/b"}`, args: "r0 t 7d --daily=9", want: "t 7d --daily 9"},
	"set-target":       {link: `actual-hostb/target-t -> {"address":"/b"}`, want: "t /b"},
	"set-backup":       {link: "todo-global/backup-hostb -> r0", want: "r0"},
	"set-copies":       {link: `resource-r0/defaults/copies -> {"copies":3,"spread":"site"}`, want: "3 --spread site"},
	"set-disk":         {link: "resource-r0/data-hostb -> /dev/new", want: "/dev/new"},
	"set-follow":       {link: "resource-r0/defaults/follow -> 1", want: "on"},
	"set-key":          {link: "todo-global/key-hostb -> revoked," + strings.Repeat("a", 52), want: "none"},
	"set-protection":   {link: "resource-r0/actual-hostb/protected -> 1", want: "on"},
	"set-replay":       {link: "resource-r0/skip-check-hostb -> 7,set-replay", want: "7"},
	"set-systemd-unit": {link: "resource-r0/systemd-start-unit -> x.service", want: "x.service (start)"},
	"set-systemd-want": {link: "resource-r0/systemd-want -> hostb", want: "hostb"},
}

func TestListHasEverySetting(t *testing.T) {
	for _, v := range allVerbs() {
		if !strings.HasPrefix(v.name, "set-") || strings.HasPrefix(v.help, "= set-") {
			continue
		}
		t.Run(v.name, func(t *testing.T) {
			c, covered := settingCases[v.name]
			if !covered {
				t.Fatal("settingCases lacks this command")
			}
			r := pairRig(t, "hosta", "")
			shown := func() (values []string) {
				var doc listDocument
				must(t, json.Unmarshal([]byte(r.ok("list", "settings", "--json").out), &doc))
				for _, x := range doc.Settings {
					if x.Command == v.name && !x.Broken {
						values = append(values, x.Value)
					}
				}
				return values
			}
			before := shown()
			r.put(c.link)
			if c.args != "" {
				r.ok(strings.Fields(v.name + " " + c.args)...)
			}
			if after := shown(); slices.Contains(before, c.want) || !slices.Contains(after, c.want) {
				t.Errorf("the values change from %q to %q, want %q", before, after, c.want)
			}
		})
	}
}

// The document has the key of its kind, also for an empty list, and no other one.
func TestListDocuments(t *testing.T) {
	r := pairRig(t, "hosta", "ips/ip-hostc -> 10.9.0.3\nresource-r1/size -> 4096000\nresource-r1/data-hostc -> /d")
	for words, want := range map[string]int{"resources": 2, "resources r1": 1, "nodes": 3, "nodes r0": 2, "volumes r0,r1": 2,
		"pools": 0, "marks": 0, "snapshots": 0, "settings r1": 1} {
		var doc map[string]any
		must(t, json.Unmarshal([]byte(r.ok(strings.Fields("list --json "+words)...).out), &doc))
		for _, kind := range listWords() {
			if list, has := doc[kind].([]any); has != strings.HasPrefix(words, kind) || (has && len(list) != want) {
				t.Errorf("list %s has the %s %v", words, kind, doc[kind])
			}
		}
	}
}

func TestListShowsValueInForce(t *testing.T) {
	const link = "resource-r0/todo-hostb/replay-delay"
	r := pairRig(t, "hosta", "")
	for last, want := range map[string]string{`"600"`: "10m", `""`: "default"} {
		r.put(link + ` -> soon
resource-r0/actual-hostb/msg-err-broken-link -> $NOW-9 $NOW-9 broken links are ignored
resource-r0/actual-hostb/reason-err-broken-link -> $NOW-9 $NOW-9 broken-links ` + link + "=" + last)
		if out := r.run("list", "settings").out; !strings.Contains(out, want+` is in force; "soon" is broken`) {
			t.Errorf("want %s in force:\n%s", want, out)
		}
	}
	r.put(link + " -> 0")
}

// A broken setting that stays on its node keeps the value that marsd has published, for each screen and for set-archive.
func TestBrokenLocalSettings(t *testing.T) {
	r := pairRig(t, "hostb", `resource-r0/local-hostb/retention -> 2w
resource-r0/local-hostb/protected -> yes
resource-r0/actual-hostb/protected -> 1`)
	path, state := schema.Retained.Of("r0", "hostb").To(schema.TimelineState{Keep: 14 * 86400, Growing: true})
	r.put(path + " -> " + state)
	for command, wants := range map[string][]string{
		"list settings": {`14d is in force; "2w" is broken`, `on is in force; "yes" is broken`},
		"why r0":        {"broken link resource-r0/local-hostb/retention", `stays in force: "1209600,0,0"`, `stays in force: "1"`},
	} {
		out := r.run(strings.Fields(command)...).out
		for _, want := range wants {
			if !strings.Contains(out, want) {
				t.Errorf("%s lacks %q:\n%s", command, want, out)
			}
		}
	}
	if out := r.run("--dry-run", "set-archive", "r0", r.dir+"/archive", "7d", "--no-encryption"); strings.Contains(out.out+out.err, "retention") {
		t.Errorf("set-archive replaces the retention:\n%s%s", out.out, out.err)
	}
	r.put("resource-r0/local-hostb/retention -> 0,0,0\nresource-r0/local-hostb/protected -> 0")
}
