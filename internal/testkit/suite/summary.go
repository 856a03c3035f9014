package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/testkit/testutil"
)

// row is the format of the table of results.
const row = "%-18s %-6s %6v %10s %8s %8s%s\n"

// slowestShown is the length of the list of slow tests.
const slowestShown = 5

// printHeader prints the head of the table. limited names the time that the budgets limit.
func (s *suite) printHeader(limited string) {
	fmt.Fprintf(s.out, row, "part", "result", "tests", "processor", "elapsed", "budget", " ("+limited+" time)")
}

// minutes formats a time as MINUTES:SECONDS.
func minutes(d time.Duration) string {
	seconds := int(d.Round(time.Second).Seconds())
	return fmt.Sprintf("%d:%02d", seconds/60, seconds%60)
}

// add keeps the report of a part and prints its row, after the output of its failures.
func (s *suite) add(r report) {
	s.reports = append(s.reports, r)
	p := r.part
	result := "ok"
	tests := len(r.passed) + len(r.failed)
	if r.allSkipped() {
		result = "skip"
	}
	if r.notRun != "" {
		fmt.Fprintf(s.out, row, p.name, "-", tests, "-", "-", "-", " not run: "+r.notRun)
		return
	}
	if r.err != nil {
		result = "FAIL"
		fmt.Fprintf(s.out, "\n%s%s: %v\n\n", r.failures, p.name, r.err)
	}
	used := r.processor
	budget := minutes(p.budget)
	note := ""
	if p.tier == testutil.TierSoak {
		used = r.elapsed
	}
	if p.scenarios > 0 {
		budget = "-"
	} else if used > p.budget {
		note = " over budget"
	}
	fmt.Fprintf(s.out, row, p.name, result, tests, minutes(r.processor), minutes(r.elapsed), budget, note)
}

// summarise prints the totals, the slowest tests, the tests for which the machine lacks something, and the parts that
// have not run. It returns an error that names the failed parts.
func (s *suite) summarise() error {
	var processor time.Duration
	var passed []outcome
	var failed int
	var lacking, failedParts, notRun []string
	for _, r := range s.reports {
		processor = processor + r.processor
		passed = append(passed, r.passed...)
		failed = failed + len(r.failed)
		for _, o := range r.skipped {
			if _, why, ok := strings.Cut(o.output, testutil.SkipLacks); ok {
				why, _, _ = strings.Cut(why, "\n")
				lacking = append(lacking, fmt.Sprintf("  %s: %s\n", o, why))
			}
		}
		if r.err != nil {
			failedParts = append(failedParts, r.part.name)
		}
		if r.notRun != "" {
			notRun = append(notRun, r.part.name)
		}
	}
	fmt.Fprintf(s.out, row, "all", "", len(passed)+failed, minutes(processor), minutes(time.Since(s.began)), "", "")
	s.printSlowest(passed)
	lacking = slices.Compact(slices.Sorted(slices.Values(lacking)))
	if len(lacking) > 0 {
		fmt.Fprintf(s.out, "\nSkipped on this machine:\n%s", strings.Join(lacking, ""))
	}
	if notRun != nil {
		fmt.Fprintf(s.out, "\nNot run, because no change affects them: PARTS=%s\n", strings.Join(notRun, ","))
	}
	s.printFailed()
	fmt.Fprintf(s.out, "\n%d passed, %d failed, %d skipped\n", len(passed), failed, len(lacking))
	if failedParts != nil {
		return fmt.Errorf("failed; repeat with PARTS=%s. The logs are in %s", strings.Join(failedParts, ","), cacheDir)
	}
	return nil
}

func (s *suite) printSlowest(passed []outcome) {
	slow := slices.SortedFunc(slices.Values(passed), func(a, b outcome) int { return cmp.Compare(b.elapsed, a.elapsed) })
	if len(slow) > 0 {
		fmt.Fprintln(s.out, "\nThe slowest tests:")
	}
	for _, o := range slow[:min(slowestShown, len(slow))] {
		fmt.Fprintf(s.out, "  %s %s\n", minutes(o.elapsed), o)
	}
}

// failureLines is how many lines of a failed test the summary repeats.
const failureLines = 6

// printFailed repeats the first lines of the first failed tests of each part. Long logs of nodes follow these lines in
// the output above.
func (s *suite) printFailed() {
	for _, r := range s.reports {
		for _, o := range r.failed[:min(slowestShown, len(r.failed))] {
			fmt.Fprintf(s.out, "\nFailed: %s\n", o)
			lines := strings.Split(strings.TrimSpace(o.output), "\n")
			for _, line := range lines[:min(failureLines, len(lines))] {
				fmt.Fprintf(s.out, "  %.300s\n", strings.TrimSpace(line))
			}
		}
	}
}
