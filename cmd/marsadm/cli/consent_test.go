package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// hazardCase is a command in a situation that may need consent.
type hazardCase struct {
	name, node string
	links      string // beside those of the base "pair"
	disk       string // the beginning of the disk $DIR/new
	command    string
	loss       string // what the command must name; "" if it needs no consent
}

const (
	xfsOf64M   = "XFSB\x00\x00\x10\x00\x00\x00\x00\x00\x00\x00\x40\x00"
	newNode    = "ips/ip-hostc -> 10.9.0.3"
	protectedB = "resource-r0/local-hostb/protected -> 1\n"
	detachedB  = `resource-r0/todo-hostb/attach -> 0
		resource-r0/todo-hostb/connect -> 0
		resource-r0/todo-hostb/sync -> 0
		resource-r0/todo-hostb/allow-replay -> 0
		resource-r0/actual-hostb/is-attached -> 0
		resource-r0/actual-hostb/is-copying -> 0
		`
	exchangedB = `resource-r0/data-hostb -> $DIR/new
		resource-r0/actual-hostb/disk-differs -> 3,8,log-000000001-hosta,900`
	snapshotOnB = `resource-r0/actual-hostb/snapshot-monday -> {"at":"log-000000001-hosta,4096","time":1,"size":67108864}`
)

var hazardCases = []hazardCase{
	{"file system", "hostc", newNode, xfsOf64M, "join-resource r0 $DIR/new", "has an XFS file system"},
	{"raw data", "hostc", newNode, "rows of a database", "join-resource r0 $DIR/new", "has data of an unknown kind"},
	{"empty disk", "hostc", newNode, "", "join-resource r0 $DIR/new", ""},
	{"image", "hosta", "", "QFI\xfb", "create-resource r1 $DIR/new", "is a qcow2 image"},
	{"size below the file system", "hosta", "", xfsOf64M, "create-resource r1 $DIR/new r1 32M", "cuts its end off"},
	{"adoption", "hosta", "", xfsOf64M, "create-resource r1 $DIR/new", ""},
	{"size beside a pool", "hostb", "actual-hosta/buildtag -> b\n" + `actual-hosta/pool-fast -> {"build":"b"}`, "", "create-resource r1 64M", ""},
	{"all healthy replicas", "hostb", "", "", "invalidate all", "has no known fault"},
	{"all faulty replicas", "hostb", "resource-r0/syncstatus-hostb -> 4096", "", "invalidate all", ""},
	{"one replica", "hostb", "", "", "invalidate r0", ""},
	{"exchanged disk with data", "hostb", exchangedB, xfsOf64M, "invalidate r0", "has an XFS file system"},
	{"exchanged empty disk", "hostb", exchangedB, "", "invalidate r0", ""},
	{"member with a snapshot", "hostb", detachedB + snapshotOnB, "", "leave-resource r0", "the snapshots on hostb: monday"},
	{"plain member", "hostb", detachedB, "", "leave-resource r0", ""},
	{"last copy", "hostb", protectedB + "resource-r0/local-hostb/last-copy -> 1", "", "set-protection r0 off --no-wait", "deletes its last copy"},
	{"idle protection", "hostb", protectedB, "", "set-protection r0 off --no-wait", ""},
}

// caller is one way to run a command, and to consent or not.
type caller struct {
	answer   string // of a person; "" for a script
	option   string
	variable string // MARS_YES
	consents bool
}

var callers = map[string]caller{
	"no":         {answer: "no"},
	"yes":        {answer: "yes", consents: true},
	"script":     {},
	"MARS_YES=0": {variable: "0"},
	"MARS_YES=1": {variable: "1", consents: true},
	"--yes":      {option: "--yes", consents: true},
}

func (c hazardCase) prepare(t *testing.T) *rig {
	r := newRig(t, c.node)
	r.use("pair")
	r.put(c.links + "\nresource-r0/actual-hostb/is-replaying -> 0")
	must(t, os.WriteFile(r.dir+"/new", []byte(c.disk), 0o600))
	must(t, os.Truncate(r.dir+"/new", 64<<20))
	r.startDaemon("resource-r0/todo-hostb/attach=0 => resource-r0/actual-hostb/is-attached=0")
	r.settle()
	return r
}

// A command names its loss, and changes nothing without consent. Only a person is asked. The ordinary ways need no consent.
func TestConsent(t *testing.T) {
	for _, c := range hazardCases {
		for name, by := range callers {
			if c.loss == "" && by.consents {
				continue
			}
			t.Run(c.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				r := c.prepare(t)
				r.env.Person = by.answer != ""
				r.env.Stdin = strings.NewReader(by.answer + "\n")
				r.vars["MARS_YES"] = by.variable
				before := r.state()
				res := r.run(strings.Fields(c.command + " " + by.option)...)
				asked := strings.Contains(res.err, "[y/N]")
				if !strings.Contains(res.err, c.loss) || asked != (c.loss != "" && r.env.Person) {
					t.Errorf("want the loss %q: %+v", c.loss, res)
				}
				stops := c.loss != "" && !by.consents
				changed := changes(before, r.state())
				if stops == strings.Contains(changed, "resource-") || (!stops && res.code != ExitDone) {
					t.Errorf("%+v has changed:\n%s", res, changed)
				}
				isRefusedScript := stops && !r.env.Person
				if isRefusedScript && (res.code != ExitFailed || !strings.Contains(res.err, "add --yes")) {
					t.Errorf("want a refusal that names --yes: %+v", res)
				}
			})
		}
	}
}

// A program finds the refused loss in the JSON, also in a dry run. What it pipes in is no answer.
func TestRefusedLossInJSON(t *testing.T) {
	for _, option := range []string{"", "--dry-run"} {
		r := hazardCase{node: "hostb", links: detachedB + snapshotOnB}.prepare(t)
		r.env.Stdin = strings.NewReader("yes\n")
		res := r.run(strings.Fields("leave-resource r0 --json " + option)...)
		var doc struct {
			OK     bool
			Errors []struct{ Code string }
			Losses []struct{ Resource string }
		}
		must(t, json.Unmarshal([]byte(res.out), &doc))
		if doc.OK || len(doc.Errors) != 1 || doc.Errors[0].Code != "would-lose-data" || len(doc.Losses) != 1 {
			t.Errorf("with %q: %+v", option, res)
		}
	}
}

func TestWrongConsentVariable(t *testing.T) {
	r := hazardCases[0].prepare(t)
	r.vars["MARS_YES"] = "maybe"
	if res := r.run(strings.Fields(hazardCases[0].command)...); res.code != ExitUsage || !strings.Contains(res.err, "MARS_YES") {
		t.Errorf("got %+v, want a usage error that names the variable", res)
	}
}
