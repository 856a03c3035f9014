package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// TestEachTestHasAPart checks the real table against the real tests, so that plain go test checks it, too.
func TestEachTestHasAPart(t *testing.T) {
	files, err := sourceFiles(repository)
	must(t, err)
	c, err := readCatalog(repository, files)
	must(t, err)
	if _, found := c.find(ownDir, t.Name()); !found {
		t.Fatal("the catalog lacks this test")
	}
	for _, fault := range checkTable(parts, c) {
		t.Error(fault)
	}
	// The short tests of a package that make test leaves out would run only in a later tier.
	for _, x := range c {
		inShort := slices.ContainsFunc(parts, func(p part) bool { return p.tier == testutil.TierShort && p.selects(x) })
		if !inShort && x.dir != "vmtest" && x.dir != "e2e/kubernetes" {
			t.Errorf("make test does not select %s", x)
		}
		isLong := func(p part) bool { return p.runsAs() == testutil.TierAll && p.selects(x) }
		if slices.ContainsFunc(parts, func(p part) bool { return p.repeated && p.selects(x) }) && !slices.ContainsFunc(parts, isLong) {
			t.Errorf("make test-all does not select %s", x)
		}
		first := map[string]part{}
		for _, p := range parts {
			if p.tier == testutil.TierSoak || !p.selects(x) {
				continue
			}
			form := fmt.Sprint(p.tier, p.runsAs())
			if other, ok := first[form]; ok && (other.share == "" || p.share == "") {
				t.Errorf("the parts %s and %s both run %s", other.name, p.name, x)
			}
			first[form] = p
		}
	}
}

// Parts that divide their seeds play all shares together.
func TestSharesAreComplete(t *testing.T) {
	shares := map[string][]string{}
	for _, p := range parts {
		if p.share != "" && !p.exact {
			t.Errorf("the part %s has a share, but is not exact", p.name)
		} else if p.share != "" {
			tests := fmt.Sprint(p.tier, p.tests)
			shares[tests] = append(shares[tests], p.share)
		}
	}
	for tests, list := range shares {
		for i := range list {
			if want := fmt.Sprintf("%d/%d", i, len(list)); !slices.Contains(list, want) {
				t.Errorf("the parts for %s play the shares %v, but not %s", tests, list, want)
			}
		}
	}
}

// The budgets of a tier fit into its limit on two processors, and each part has a name of its own.
func TestBudgetsFit(t *testing.T) {
	for tier, limit := range map[testutil.Tier]time.Duration{testutil.TierShort: 8 * time.Minute, testutil.TierAll: time.Hour} {
		chosen, err := choose(parts, tier, "")
		must(t, err)
		var sum time.Duration
		for _, p := range chosen {
			sum += p.budget
		}
		if sum > 2*limit {
			t.Errorf("the budgets of the tier %s add up to %v, more than two processors have in %v", tier, sum, limit)
		}
	}
	seen := map[string]bool{}
	for _, p := range parts {
		if seen[p.name] {
			t.Errorf("two parts have the name %s", p.name)
		}
		seen[p.name] = true
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sample is a small module with the packages a and b.
type sample struct {
	t    *testing.T
	root string
}

func newSample(t *testing.T) sample {
	m := sample{t, t.TempDir()}
	m.write("go.mod", "module mars\n")
	m.write("a/a.go", "package a\n")
	m.setTest("a", "")
	m.setTest("b", "")
	return m
}

func (m sample) write(name, text string) {
	name = filepath.Join(m.root, name)
	must(m.t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(m.t, os.WriteFile(name, []byte(text), 0o644))
}

// setTest sets the body of TestOne in a package.
func (m sample) setTest(dir, body string) {
	m.write(dir+"/x_test.go", "package "+dir+"\nimport \"testing\"\nfunc TestOne(t *testing.T) {"+body+"}\n")
}

// run runs the short parts of a table, and returns the names of those that were not skipped.
func (m sample) run(table ...part) (ran []string, output string, err error) {
	var out strings.Builder
	s, err := newSuite(m.root, table, &out)
	if err != nil {
		return nil, "", err
	}
	chosen, err := choose(table, testutil.TierShort, "")
	must(m.t, err)
	err = s.test(chosen)
	for _, r := range s.reports {
		if r.notRun == "" {
			ran = append(ran, r.part.name)
		}
	}
	return ran, out.String(), err
}

var partA, partB = part{name: "a", tests: []string{"a"}}, part{name: "b", tests: []string{"b"}, reads: []string{"docs/"}}

// A part runs again after it has failed, or after a change of a file that it depends on. Its budget of 0 fails nothing.
func TestPartsAreResumed(t *testing.T) {
	t.Parallel()
	m := newSample(t)
	for _, step := range []struct {
		about  string
		change func()
		ran    string
		says   string
		fails  bool
	}{
		{"first run", func() { m.setTest("b", `t.Error("wrong byte")`) }, "a b", "wrong byte", true},
		{"after a failure", func() {}, "b", "1 passed, 1 failed", true},
		{"repaired test", func() { m.setTest("b", "") }, "b", "over budget", false},
		{"no change", func() {}, "", "2 passed, 0 failed", false},
		{"changed document", func() { m.write("docs/X.md", "x") }, "b", "affects them: PARTS=a\n", false},
		{"changed module", func() { m.write("go.mod", "module mars\n\n") }, "a b", "2 passed, 0 failed", false},
		{"changed product", func() { m.write("a/a.go", "package a\nvar _ = undefinedName\n") }, "a", "undefinedName", true},
	} {
		step.change()
		ran, out, err := m.run(partA, partB)
		if strings.Join(ran, " ") != step.ran || (err != nil) != step.fails || !strings.Contains(out, step.says) {
			t.Fatalf("%s: ran %v with the error %v, want %q and the text %q\n%s", step.about, ran, err, step.ran, step.says, out)
		}
	}
}

// Negative controls: a run fails if a test or subtest runs nowhere, or ends without a result.
func TestLostTestsFail(t *testing.T) {
	t.Parallel()
	m := newSample(t)
	if _, _, err := m.run(partA); err == nil || !strings.Contains(err.Error(), "b:TestOne belongs to no part") {
		t.Errorf("a package without a part: %v", err)
	}
	if _, _, err := m.run(partA, partB, part{name: "c", tests: []string{"b:TestGone"}}); err == nil || !strings.Contains(err.Error(), "names no test") {
		t.Errorf("an entry without a test: %v", err)
	}
	for body, want := range map[string]string{
		`t.Run("cell", func(t *testing.T) { t.Skip("every third is enough") })`: "b:TestOne/cell belongs to no part",
		`t.Log("last words"); go panic("crash"); select {}`:                     "last words",
	} {
		m.setTest("b", body)
		if _, out, err := m.run(partA, partB); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: error %v, want the text %q\n%s", body, err, want, out)
		}
	}
}

// An exact part fails if its patches do not fit a known release of Go. An unknown release skips each of its tests.
func TestExactPartNeedsPatches(t *testing.T) {
	m := newSample(t)
	m.write("bin/src/runtime/rand.go", "package runtime\n")
	m.write("bin/go", `#!/bin/sh
printf '{"GOVERSION": "%s", "GOROOT": "%s"}' "$VERSION" "${0%/go}"`)
	must(t, os.Chmod(m.root+"/bin/go", 0o700))
	t.Setenv("PATH", m.root+"/bin")
	exact := part{name: "exact", tests: []string{"a", "b"}, exact: true}

	t.Setenv("VERSION", "go1.99.0")
	_, out, err := m.run(exact)
	for _, want := range []string{" skip ", "a:TestOne: needs a release of Go", "not go1.99.0", "0 passed, 0 failed, 2 skipped"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("unknown release: error %v, want the text %q\n%s", err, want, out)
		}
	}
	t.Setenv("VERSION", "go1.27.0")
	if _, out, err := m.run(exact); err == nil || !strings.Contains(out, "patch does not match") {
		t.Errorf("known release: error %v\n%s", err, out)
	}
}

func TestCheckSkip(t *testing.T) {
	c := catalog{{"a", "x_test.go", "TestOne"}, {"b", "x_test.go", "TestOne"}}
	table := []part{
		{tier: testutil.TierAll, tests: []string{"a"}},
		{tier: testutil.TierAll, tests: []string{"b"}, onlyShort: true},
		{tier: testutil.TierSoak, tests: []string{"b/x_*"}},
	}
	long, soak := testutil.TierAll.SkipReason(), testutil.TierSoak.SkipReason()
	for _, row := range []struct {
		dir, reason string
		accepted    bool
	}{
		{"a", long, true}, {"b", long, false}, {"a", soak, false}, {"b", soak, true},
		{"a", testutil.SkipLacks + "root", true}, {"a", "too slow", false},
		{"a", testutil.SkipRunBy + "b:TestOne", true}, {"a", testutil.SkipRunBy + "b:TestGone", false},
	} {
		err := checkSkip(table, c, outcome{dir: row.dir, name: "TestOne/sub", output: "x_test.go:1: " + row.reason + "\n--- SKIP\n"})
		if (err == nil) != row.accepted {
			t.Errorf("%+v: %v", row, err)
		}
	}
}

func names(list ...*part) string {
	var all []string
	for _, p := range list {
		if p != nil {
			all = append(all, p.name)
		}
	}
	return strings.Join(all, " ")
}

func TestNext(t *testing.T) {
	wait1, wait2 := &part{name: "wait1", waits: true}, &part{name: "wait2", waits: true}
	work1, work2, vm := &part{name: "work1"}, &part{name: "work2"}, &part{name: "vm", alone: true}
	for _, row := range []struct {
		queue, running []*part
		want           string
	}{
		{[]*part{vm, work1, wait1}, nil, "wait1"},
		{[]*part{wait2, work1}, []*part{wait1}, "work1"},
		{[]*part{wait2, vm}, []*part{wait1}, "wait2"},
		{[]*part{wait2}, []*part{wait1, work1}, ""},
		{[]*part{wait2}, []*part{wait1, work1, work2}, ""},
		{[]*part{vm}, []*part{work1}, ""},
		{[]*part{vm}, nil, "vm"},
		{[]*part{work1}, []*part{vm}, ""},
	} {
		if got := names(next(row.queue, row.running, 3)); got != row.want {
			t.Errorf("queue %q beside %q: starts %q, want %q", names(row.queue...), names(row.running...), got, row.want)
		}
	}
}

func TestPlanSoak(t *testing.T) {
	long, brief, timed := &part{name: "long", budget: time.Hour}, &part{name: "brief", budget: 10 * time.Minute}, &part{name: "timed", scenarios: 1}
	for _, row := range []struct {
		open  []*part
		limit time.Duration
		want  string // fixed, timed, postponed
	}{
		{[]*part{timed, long, brief}, time.Minute, "|timed|long brief"},
		{[]*part{timed, long, brief}, time.Hour, "brief|timed|long"},
		{[]*part{long, brief}, time.Hour, "long||brief"},
		{[]*part{timed, long, brief}, 2 * time.Hour, "long brief|timed|"},
	} {
		f, s, p := planSoak(row.open, row.limit)
		if got := names(f...) + "|" + names(s...) + "|" + names(p...); got != row.want {
			t.Errorf("%q in %v: %q, want %q", names(row.open...), row.limit, got, row.want)
		}
	}
}

func TestChoose(t *testing.T) {
	table := []part{{name: "unit"}, {name: "sim", repeated: true},
		{name: "e2e-a", tier: testutil.TierAll}, {name: "e2e-b", tier: testutil.TierAll}, {name: "vm", tier: testutil.TierSoak}}
	for _, row := range []struct {
		tier  testutil.Tier
		names string
		want  int // -1: an error
	}{
		{testutil.TierShort, "", 2}, {testutil.TierAll, "", 3}, {testutil.TierSoak, "", 1},
		{testutil.TierAll, "e2e-*", 2}, {testutil.TierAll, "unit, e2e-b", 2}, {testutil.TierAll, "unit,vm", -1}, {testutil.TierAll, "[", -1},
	} {
		chosen, err := choose(table, row.tier, row.names)
		if (err != nil) != (row.want < 0) || len(chosen) != max(0, row.want) {
			t.Errorf("%+v: %d parts, %v", row, len(chosen), err)
		}
	}
}
