package desired

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"mars/cluster/model/refusal"
	"mars/internal/testkit/testutil"
)

const sample = `voters: ["010", b, c]
defaults:
  copies: 10
  spread: site
  retention: 24h
resources:
  "no":
    size: 200G
    volumes:
      "1e3": 1G
      wal: {size: 2G, filesystem: ext4, mount: {path: /srv/wal, owner: db}}
    block-size: 4096
    pool: "null"
    replace-after: off
    sync-mode: near 1 50
    auto-failover: {switch: on, max-loss: 5s, after: 10s, drop-after: 6s, to: a b, min-copies: 2}
    follow: on
    activation: off
    verify-interval: 7d
    check-limits: lag=60:120 rest=1024:2048
    retention: {keep: 2d, daily: 7, max-size: 1G}
    archive: {target: offsite, keep: 30d, daily: 90, lock: 7d, interval: 1m}
    filesystem: xfs
    mount: {path: /srv/db, options: "noatime,discard", owner: "db:db"}
    units: [postgresql@15-main.service, a.timer]
    address: {east: 192.0.2.10/24, west: "2001:db8::1/64"}
`

// usual returns a file as export would print it.
func usual(file string) (string, error) {
	st, err := Parse([]byte(file))
	st.Defaults = st.Defaults.Over(nil)
	if st.Voters == nil {
		st.Voters = new(Voters)
	}
	for i, r := range st.Resources {
		st.Resources[i].Settings = r.Settings.Over(nil)
	}
	return string(Format(st)), err
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	with := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(sample) }
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(with("\n", "\r\n"))
	for name, file := range map[string]string{
		"plain":            sample,
		"UTF-16":           wide,
		"byte order mark":  "\ufeff" + with("\n", "\r\n"),
		"Latin-1 comments": with("\n", "\t# gr\xf6\xdfer\n\t# x\n\t\n"),
		"no-break spaces":  with(" ", "\u00a0"),
		"document markers": "---\n" + sample + "---\n",
		"bare names":       with(`"no"`, "no", `"1e3"`, "1e3", `"010"`, "010"),
		"YAML 1.1":         with(": on", ": true", ": off\n", ": false\n", "copies: 10", "copies: 010"),
		"other spellings":  with("sync-mode", "Sync_Mode", "200G", "200 GiB", "to: a b", "to: [b, a]", "switch: on, ", "", "=60:", "=1m:"),
		"short services":   with("main.service", "main", `"noatime,discard"`, "[noatime, discard]", "/srv/db", "/srv/db/"),
		"merges":           "x-a: &a {copies: 1, spread: site}\nx-b: &b {<<: *a}\n" + with("spread: site", "<<: [*b, {spread: rack}]"),
	} {
		if got, err := usual(file); got != sample || err != nil {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

// volumesKey returns the key volumes with so many further volumes, each with a mount.
func volumesKey(count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "v%d: {size: 1M, mount: /srv/%[1]d},", i)
	}
	return "volumes: {" + text.String() + "}"
}

func TestLimitOfVolumesIsAllowed(t *testing.T) {
	st, err := Parse([]byte("resources:\n  db:\n    " + volumesKey(31)))
	if err != nil || len(st.Resources[0].Sizes) != 31 {
		t.Errorf("a resource with 31 further volumes: %v, %v", st.Resources, err)
	}
}

func TestEmptyListRemovesUnits(t *testing.T) {
	st, err := Parse([]byte("resources: {db: {units: []}}"))
	if err != nil {
		t.Fatal(err)
	}
	now := Spec{Service: Service{Units: "db.service"}}
	if units := now.With(st.Resources[0].Settings).Service.Units; units != "" {
		t.Errorf("the units are %q", units)
	}
}

func TestMistakes(t *testing.T) {
	bomb := "x-0: &0 {copies: 2}\n"
	for i := range 7 {
		bomb += fmt.Sprintf("x-%d: &%[1]d {<<: [%s]}\n", i+1, strings.Repeat(fmt.Sprintf("*%d,", i), 50))
	}
	const db = "resources:\n  db:\n    "
	for _, tt := range [][2]string{
		{"# nothing\n", "the file is empty"},
		{"voters: 3\n---\nvoters: 5", "line 2: a second document"},
		{"defaults:\n\tcopies: 2", "line 2: YAML is indented with spaces"},
		{"resource:", "line 1: resource: unknown key; did you mean resources?"},
		{"voters: 4", "line 1: voters: name three or five"},
		{"resources:\n- db", "line 1: resources: KEY: VALUE is expected"},
		{"resources: {all: {}}", "reserved word"},
		{"defaults: {size: 1G}", "defaults.size: unknown key"},
		{"defaults: {copies:2}", "a blank after each colon"},
		{db + "size: 1G\n  db:", "line 4: resources.db: line 2 has this key already"},
		{db + "sync-mode: sync\n    sync_mode: async", "line 3 has this key already"},
		{db + "size:\n    copeis: 2", "line 4: resources.db.copeis: unknown key; did you mean copies?"},
		{db + "size: 20g", "20G"},
		{db + "size: 1e3", "not a size"},
		{db + "retention: ~", "the value is missing"},
		{db + "verify-interval: 7", "line 3"},
		{db + "pool: !vault x", "a plain value"},
		{db + "units: [[a, b]]", "without a nested list"},
		{db + "units: [" + strings.Repeat("a", 501) + "]", "at most 500 bytes"},
		{db + "volumes: {a-b: 1G, a_b: 1G}", "could not tell the volume a-b from a_b"},
		{db + volumesKey(32), "line 3: resources.db.volumes: it would have 33 volumes, and no resource can have more than 32"},
		{db + volumesKey(20000), "it would have 20001 volumes"},
		{db + "max-loss: 5s", "auto-failover: {max-loss: VALUE}"},
		{db + "replay-delay: 5s", "use marsadm set-replay-delay"},
		{db + "encryption: on", "set-target --key"},
		{db + "archive: {keep: 7d}", "target is missing"},
		{"defaults: {mount: /srv}", "has no default; move it to a resource"},
		{db + "mount: {owner: db}", "path is missing"},
		{db + "address: {}", "the value is empty"},
		{db + "address: {east: 192.0.2.1}", "line 3: resources.db.address: "},
		{db + "volumes: {v: {mount: /v}}", "needs a size"},
		{db + "volumes: {v: {size: 1G, units: a}}", "volumes.v.units: unknown key"},
		{"defaults: &a {<<: *a}", "merges are nested"},
		{bomb + "defaults: *7", "with its aliases"},
		{strings.Repeat("#", MaxSize+1), "more than 1M"},
	} {
		_, err := Parse([]byte(tt[0]))
		if !slices.ContainsFunc(refusal.Split(err), func(e error) bool { return strings.Contains(fmt.Sprint(e, "; ", refusal.Hint(e)), tt[1]) }) {
			t.Errorf("%.80q: %v; %s, want %q", tt[0], err, refusal.Hint(err), tt[1])
		}
	}
}

// checkStable demands that a file is refused as invalid, or means the same after an export.
func checkStable(t *testing.T, file string) {
	first, err := usual(file)
	if err != nil {
		if refusal.CodeOf(err) != refusal.Invalid {
			t.Fatalf("%q: %v", file, err)
		}
	} else if second, err := usual(first); second != first || err != nil {
		t.Fatalf("%q becomes\n%s\nand then (%v)\n%s", file, first, err, second)
	}
}

func TestRandomEdits(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	pieces := strings.Split("|0|9|.5|-|~|: |,|{|}|[|]|\"|'|\n|\t| |#|&a |*a|<<|!!|off|null|---\n|\xff|ä", "|")
	for range 3000 {
		file := sample
		for range 1 + random.IntN(2) {
			at := random.IntN(len(file) - 4)
			file = file[:at] + pieces[random.IntN(len(pieces))] + file[at+random.IntN(4):]
		}
		checkStable(t, file)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Fuzz(checkStable)
}
