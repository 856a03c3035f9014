package main

import (
	"fmt"
	"slices"
	"strings"

	"mars/internal/testkit/testutil"
)

// checkTable returns an error text for each test that no part selects, and for each entry that names no test.
func checkTable(table []part, c catalog) (faults []string) {
	for _, t := range c {
		if !slices.ContainsFunc(table, func(p part) bool { return p.selects(t) }) {
			faults = append(faults, fmt.Sprintf("%s belongs to no part", t))
		}
	}
	for _, p := range table {
		for _, entry := range slices.Concat(p.tests, p.except) {
			if !slices.ContainsFunc(c, func(t test) bool { return t.matches(entry) }) {
				faults = append(faults, fmt.Sprintf("part %s: %q names no test", p.name, entry))
			}
		}
	}
	return faults
}

// checkSkip returns an error unless a skipped test or subtest runs elsewhere, or the machine lacks something for it.
func checkSkip(table []part, c catalog, skipped outcome) error {
	if strings.Contains(skipped.output, testutil.SkipLacks) {
		return nil
	}
	if _, rest, ok := strings.Cut(skipped.output, testutil.SkipRunBy); ok {
		caller, _, _ := strings.Cut(rest, "\n")
		if slices.ContainsFunc(c, func(t test) bool { return t.String() == caller }) {
			return nil
		}
		return fmt.Errorf("%s belongs to no part: its caller %s does not exist", skipped, caller)
	}
	t, _ := c.find(skipped.dir, skipped.name)
	for _, tier := range []testutil.Tier{testutil.TierAll, testutil.TierSoak} {
		if !strings.Contains(skipped.output, tier.SkipReason()) {
			continue
		}
		if slices.ContainsFunc(table, func(p part) bool { return p.runsAs() == tier && p.selects(t) }) {
			return nil
		}
		return fmt.Errorf("%s belongs to no part: no part of the tier %s selects it", skipped, tier)
	}
	return fmt.Errorf("%s belongs to no part: skip it with Long, Soak, RunBy or Skip of package testutil\n%s", skipped, skipped.output)
}
