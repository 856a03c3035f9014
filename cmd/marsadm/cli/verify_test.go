package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
)

// verifyRig returns three members whose primary answers each order with the verdicts, or never if there are none.
func verifyRig(t *testing.T, verdicts map[string]schema.VerifyVerdict) *rig {
	r := newRig(t, "hostb")
	r.use("three")
	tree := r.tree()
	serve := func() bool {
		_, _ = tree.Rescan()
		state := verifystate.Read(tree, "r0")
		if !state.Pending() || verdicts == nil {
			return false
		}
		for host, v := range verdicts {
			v.Order = state.Order.Token
			_ = tree.Set(schema.Verified.Of("r0", host).To(v))
		}
		_ = tree.Set(schema.VerifyRunning.Of("r0").To(schema.VerifyRun{Order: state.Order, Phase: schema.PhaseDone}))
		return true
	}
	r.alsoServes.Store(&serve)
	r.startDaemon("")
	return r
}

func (r *rig) verifyOrder() schema.VerifyOrder { return schema.Verify.Of("r0").Get(r.tree()) }

// The exit code, the text and the JSON document tell equal, different and incomplete.
func TestVerifyResults(t *testing.T) {
	t.Parallel()
	equal := schema.VerifyVerdict{Outcome: schema.CopyEqual}
	skipped := schema.VerifyVerdict{Outcome: schema.CopySkipped, Reason: schema.ReasonOldRelease}
	odd := schema.VerifyVerdict{Outcome: schema.CopyDifferent, Defect: schema.Defect{Kind: schema.DefectOdd, Bytes: 65536, Count: 1, Spans: schema.Spans{{Off: 131072, Len: 65536}}}}
	for _, c := range []struct {
		b, c       schema.VerifyVerdict
		exit       int
		code, line string
	}{
		{equal, equal, ExitDone, "", "all 3 copies of r0 are equal"},
		{equal, schema.VerifyVerdict{Outcome: schema.CopyRepaired, Repaired: 65536}, ExitDifferent, "different", "hostc: equal after the repair of 64 KiB"},
		{equal, skipped, ExitIncomplete, "incomplete", "hostc: not compared: its marsd is of an older release"},
		{skipped, odd, ExitDifferent, "different", "hostc: differs from the majority in 64 KiB at offset 131072"},
	} {
		r := verifyRig(t, map[string]schema.VerifyVerdict{"hosta": equal, "hostb": c.b, "hostc": c.c})
		if res := r.run("verify", "r0"); res.code != c.exit || !strings.Contains(res.out, c.line+"\n") {
			t.Errorf("want exit %d and %q, got %+v", c.exit, c.line, res)
		}
		var doc resultDocument
		res := r.run("verify", "r0", "--json")
		must(t, json.Unmarshal([]byte(res.out), &doc))
		if res.code != c.exit || len(doc.Verify) != 1 || len(doc.Verify[0].Copies) != 3 || (c.code != "" && (len(doc.Errors) != 1 || string(doc.Errors[0].Code) != c.code)) {
			t.Fatalf("want exit %d, the code %q and three copies, got %+v", c.exit, c.code, res)
		}
		if got := doc.Verify[0].Copies[2]; got.Outcome != string(c.c.Outcome) || got.Different != c.c.Defect.Bytes || len(got.Ranges) != len(c.c.Defect.Spans) {
			t.Errorf("%+v is reported as %+v", c.c, got)
		}
	}
}

// A plain repair names no host whose content could win a tie. If a tie remains, it fails and asks for the right copy.
func TestRepairOfTie(t *testing.T) {
	t.Parallel()
	defect := schema.Defect{Kind: schema.DefectTie, Bytes: 65536, Count: 1, Spans: schema.Spans{{Len: 65536}}}
	tie := schema.VerifyVerdict{Outcome: schema.CopyDifferent, Defect: defect, Reason: schema.ReasonNotRepaired}
	r := verifyRig(t, map[string]schema.VerifyVerdict{"hosta": tie, "hostb": tie, "hostc": tie})
	res := r.run("verify", "r0", "--repair")
	if res.code != ExitDifferent || !strings.Contains(res.err, "--from HOST") || r.verifyOrder().Host != "" {
		t.Errorf("the request %v gives %+v", r.verifyOrder(), res)
	}
}

// Equal copies that have changed without a write are no success, unless the command accepts the change.
func TestVerifyOfChangedData(t *testing.T) {
	t.Parallel()
	equal := schema.VerifyVerdict{Outcome: schema.CopyEqual}
	r := verifyRig(t, map[string]schema.VerifyVerdict{"hosta": equal, "hostb": equal, "hostc": equal})
	change := schema.Defect{Kind: schema.DefectChanged, Found: 1, Bytes: 65536, Count: 1, Spans: schema.Spans{{Len: 65536}}}
	must(t, r.tree().Set(schema.ContentChanged.Of("r0", "hostb").To(change)))
	for args, exit := range map[string]int{
		"verify r0":                  ExitDifferent,
		"verify r0 --repair":         ExitDifferent,
		"verify r0 --repair --force": ExitDone,
	} {
		res := r.run(strings.Fields(args)...)
		saysEqual := strings.Contains(res.out, "copies of r0 are equal")
		saysChanged := strings.Contains(res.err, "changed without a write")
		if res.code != exit || saysEqual != (exit == ExitDone) || saysChanged == saysEqual {
			t.Errorf("%s: want exit %d, got %+v", args, exit, res)
		}
	}
}

// Damage that a scrub has healed is a success only for a repair.
func TestVerifyOfHealedDamage(t *testing.T) {
	t.Parallel()
	equal := schema.VerifyVerdict{Outcome: schema.CopyEqual}
	healed := schema.VerifyVerdict{Outcome: schema.CopyRepaired, Repaired: 4096}
	r := verifyRig(t, map[string]schema.VerifyVerdict{"hosta": equal, "hostb": healed, "hostc": equal})
	if res := r.run("verify", "r0"); res.code != ExitDifferent || !strings.Contains(res.err, "healed on hostb") {
		t.Errorf("a plain scrub gives %+v", res)
	}
	if res := r.run("verify", "r0", "--repair"); res.code != ExitDone || !strings.Contains(res.out, "hostb: equal after the repair") {
		t.Errorf("a repair gives %+v", res)
	}
}

// A scheduled scrub can have read the disks days ago, so the command replaces it.
func TestVerifyReplacesScheduledScrub(t *testing.T) {
	t.Parallel()
	r := verifyRig(t, nil)
	must(t, r.tree().Set(schema.Verify.Of("r0").To(schema.VerifyOrder{Token: 1, Mode: schema.VerifyScheduled})))
	if res := r.run("verify", "r0", "--no-wait"); res.code != ExitDone || r.verifyOrder().Mode != schema.VerifyCompare {
		t.Errorf("the request is %v after %+v", r.verifyOrder(), res)
	}
}

// A repair is advised for an unreadable sector, unless no member has it.
func TestVerifyOfLostSector(t *testing.T) {
	t.Parallel()
	defect := schema.Defect{Kind: schema.DefectUnreadable, Bytes: 65536, Unreadable: 65536, Count: 1, Spans: schema.Spans{{Len: 65536}}}
	r := verifyRig(t, map[string]schema.VerifyVerdict{"hosta": {Outcome: schema.CopyDifferent, Defect: defect}})
	if res := r.run("verify", "r0"); res.code != ExitDifferent || !strings.Contains(res.err, "--repair") {
		t.Errorf("with a source: %+v", res)
	}
	r.put(`resource-r0/actual-hosta/lost -> {"bytes":512,"first":[{"Off":8192,"Len":512}]}`)
	if res := r.run("verify", "r0"); res.code != ExitDifferent || !strings.Contains(res.err, "no reachable member") {
		t.Errorf("without a source: %+v", res)
	}
}

func TestKeptNamesItsNode(t *testing.T) {
	t.Parallel()
	r := verifyRig(t, nil)
	r.put(schema.RepairKept.Of("r0", "hostc").Path + " -> 5")
	if res := r.run("verify", "r0", "--from", "hostb", "--kept", "5"); res.code != ExitFailed || !strings.Contains(res.err, "run it on hostc") {
		t.Errorf("got %+v", res)
	}
}

// A verdict of an earlier verify does not count as a result.
func TestVerifyIgnoresOldVerdict(t *testing.T) {
	t.Parallel()
	r := verifyRig(t, map[string]schema.VerifyVerdict{"hosta": {Outcome: schema.CopyEqual}, "hostb": {Outcome: schema.CopyEqual}})
	r.put("resource-r0/verified-hostc -> 5,equal,5,0,,0,0,0,0,,,")
	if res := r.run("verify", "r0"); res.code != ExitIncomplete || !strings.Contains(res.out, "hostc: not compared") {
		t.Errorf("got %+v", res)
	}
}

// A command follows the verify that is running if that does what it asks for, and replaces it otherwise.
func TestVerifyOrders(t *testing.T) {
	t.Parallel()
	r := verifyRig(t, nil)
	for _, c := range []struct {
		args    string
		exit    int
		mode    schema.VerifyMode
		replace bool
	}{
		{"invalidate r0 --repair", ExitUsage, "", false},
		{"verify r0 --no-wait --force", ExitDone, schema.VerifyCompare, true},
		{"verify r0 --timeout=1", ExitTimeout, schema.VerifyCompare, false},
		{"verify r0 --no-wait --repair", ExitDone, schema.VerifyRepair, true},
		{"verify r0 --no-wait", ExitDone, schema.VerifyRepair, false},
		{"verify r0 --no-wait --repair --force", ExitDone, schema.VerifyForce, true},
		{"verify r0 --no-wait --repair", ExitDone, schema.VerifyRepair, true},
		{"verify-stop r0", ExitDone, schema.VerifyStop, true},
		{"verify-stop r0", ExitDone, schema.VerifyStop, false},
	} {
		before := r.verifyOrder()
		res := r.run(strings.Fields(c.args)...)
		if now := r.verifyOrder(); res.code != c.exit || now.Mode != c.mode || (now.Token > before.Token) != c.replace {
			t.Errorf("%s: the order was %v and is %v: %+v", c.args, before, now, res)
		}
	}
}

// A command warns before it serves or copies a disk that verify has found wrong.
func TestDefectWarnings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ odd, args, warning string }{
		{"hostb", "primary r0", "applications will read"},
		{"hosta", "primary r0", ""},
		{"hosta", "invalidate r0", "a full resync copies wrong content"},
		{"hostb", "invalidate r0", ""},
	} {
		r := verifyRig(t, nil)
		r.put("resource-r0/verified-" + c.odd + " -> 5,different,0,0,odd,5,65536,0,1,0+65536,,")
		res := r.run(strings.Fields(c.args + " --dry-run")...)
		if res.code != ExitDone || !strings.Contains(res.err, c.warning) || strings.Contains(res.err, "a scrub has found") != (c.warning != "") {
			t.Errorf("%s while %s is odd: want the warning %q, got %+v", c.args, c.odd, c.warning, res)
		}
	}
}

func TestVerifyInterval(t *testing.T) {
	t.Parallel()
	r := verifyRig(t, nil)
	for word, want := range map[string]string{"7d": "604800", "12h": "43200", "90": "90", "0": "0", "d": "", "1.5d": "129600", "4000d": "", "1ms": "", "weekly": ""} {
		set, get := r.run("set-verify-interval", "r0", word), r.run("get-verify-interval", "r0")
		if (want == "" && set.code != ExitUsage) || (want != "" && get.out != want+"\n") {
			t.Errorf("%s: want %q, got %+v and %+v", word, want, set, get)
		}
	}
}
