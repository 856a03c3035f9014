package main

import (
	"path"
	"slices"
	"strings"
	"time"

	"mars/internal/testkit/testutil"
)

// part is a set of tests that run together, and pass or fail together.
type part struct {
	name  string
	about string
	tier  testutil.Tier

	// budget is the processor time that the part is expected to stay within. In the tier soak it is elapsed time.
	budget time.Duration

	// tests and except select the tests. Each entry has one of these forms:
	//
	//	device/...        a package and all below it; "..." is the whole module
	//	device            a package
	//	vmtest/ublk_*     the files of a package that match
	//	device:TestHot*   the tests of a package that match
	//
	// except does not apply to a test whose full name is in tests.
	tests, except []string
	// command replaces go test.
	command []string

	onlyShort bool     // runs the tests as the short tier does
	race      bool     // with the race detector
	exact     bool     // with the runtime that repeats a simulation exactly, on one processor
	share     string   // "I/N": an exact part plays every N-th seed from the I-th on; "" for all seeds
	env       []string // further environment

	repeated bool // of the short tier: long parts run all its tests, too, so make test-all leaves it out

	waits bool // starts real programs and mostly waits for them, so it runs beside parts that compute
	alone bool // needs all processors

	// scenarios is the number of tests that run for MARS_SOAK each, one after the other. Such a part gets a share of the
	// time budget, and draws new seeds each time, so it never counts as passed.
	scenarios int

	// reads lists path prefixes of files that can affect the part although its Go files do not show that: documents, and
	// the tests of other packages.
	reads []string
}

// runsAs returns the tier that the tests of the part see.
func (p *part) runsAs() testutil.Tier {
	if p.onlyShort {
		return testutil.TierShort
	}
	return p.tier
}

// sharesLoad reports whether the part has several packages with real programs. Two of them run at a time, with half as
// many parallel tests each.
func (p *part) sharesLoad() bool { return p.waits && p.scenarios == 0 && len(p.tests) > 1 }

// selects reports whether the part runs a test.
func (p *part) selects(t test) bool {
	return slices.Contains(p.tests, t.String()) ||
		(slices.ContainsFunc(p.tests, t.matches) && !slices.ContainsFunc(p.except, t.matches))
}

// matches reports whether an entry of part.tests names the test.
func (t test) matches(entry string) bool {
	if dir, name, ok := strings.Cut(entry, ":"); ok {
		return dir == t.dir && matches(name, t.name)
	}
	if above, ok := strings.CutSuffix(entry, "..."); ok {
		return strings.HasPrefix(t.dir+"/", above)
	}
	return entry == t.dir || matches(entry, path.Join(t.dir, t.file))
}

// batch is the arguments of one call of go test.
type batch struct {
	packages []string
	names    []string // nil: all tests
}

// batches returns one batch with all packages that the part runs completely, and one for each other package. The
// packages have the order of the entries of p.tests, so that the table can put slow ones first.
func (p *part) batches(c catalog) []batch {
	var dirs []string
	for _, entry := range p.tests {
		for _, t := range c {
			if t.matches(entry) && p.selects(t) && !slices.Contains(dirs, t.dir) {
				dirs = append(dirs, t.dir)
			}
		}
	}
	var whole batch
	var list []batch
	for _, dir := range dirs {
		names, complete := []string(nil), true
		for _, t := range c {
			if t.dir == dir && p.selects(t) {
				names = append(names, t.name)
			} else if t.dir == dir {
				complete = false
			}
		}
		if complete {
			whole.packages = append(whole.packages, "./"+dir)
		} else {
			list = append(list, batch{[]string{"./" + dir}, names})
		}
	}
	if whole.packages != nil {
		list = append(list, whole)
	}
	return list
}
