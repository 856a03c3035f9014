// Command suite runs the tests of a tier in parts. The Makefile calls it from the root of the repository:
//
//	go run ./internal/testkit/suite [-parts 'e2e-*,race'] [-since main] [-time 2h] short|all|soak
//	go run ./internal/testkit/suite -list
//
// parts.go has the table of parts. suite prints the processor time of each part beside its budget, and the output of
// each failed test. It keeps the complete output in .cache/tests. Time never fails a test.
//
// The tiers all and soak skip each part that has passed, until a file changes that can affect it (dependencies.go). A part
// fails if it skips a test that no other part runs.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"time"

	"mars/internal/testkit/testutil"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func run() error {
	names := flag.String("parts", "", "run only these parts, also if they have passed: names or patterns, separated by commas")
	since := flag.String("since", "", "run only the parts that the changes since this commit can affect")
	limit := flag.Duration("time", time.Hour, "the time budget of the tier soak")
	list := flag.Bool("list", false, "list the parts, and run nothing")
	flag.Parse()
	if *list {
		for _, p := range parts {
			fmt.Printf("%-5s %-18s %s\n", p.tier, p.name, p.about)
		}
		return nil
	}
	tier, err := testutil.ParseTier(flag.Arg(0))
	if err != nil || flag.NArg() != 1 {
		return errors.New("name one tier: short, all or soak")
	}
	chosen, err := choose(parts, tier, *names)
	if err != nil {
		return err
	}
	s, err := newSuite(".", parts, os.Stdout)
	if err != nil {
		return err
	}
	s.slots, s.repeat = runtime.NumCPU()+1, tier == testutil.TierShort || *names != ""
	if *since != "" {
		s.change, err = readChange(".", *since)
		if err != nil {
			return err
		}
	}
	if tier == testutil.TierSoak {
		s.slots = runtime.NumCPU()
		return s.soak(chosen, *limit)
	}
	return s.test(chosen)
}

// choose returns the parts that a tier runs: its own, and in the tier all the short ones that no long part repeats. If
// names is not empty, it returns only the parts that match one of its patterns.
func choose(table []part, tier testutil.Tier, names string) ([]part, error) {
	chosen := slices.DeleteFunc(slices.Clone(table), func(p part) bool {
		return p.tier != tier && (tier != testutil.TierAll || p.tier != testutil.TierShort || p.repeated)
	})
	patterns := strings.FieldsFunc(names, func(r rune) bool { return r == ',' || r == ' ' })
	if len(patterns) == 0 {
		return chosen, nil
	}
	var known []string
	for _, p := range chosen {
		known = append(known, p.name)
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(known, func(name string) bool { return matches(pattern, name) }) {
			return nil, fmt.Errorf("the tier %s has no part %q; its parts are %s", tier, pattern, strings.Join(known, ", "))
		}
	}
	chosen = slices.DeleteFunc(chosen, func(p part) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, p.name) })
	})
	return chosen, nil
}

// matches is path.Match. A malformed pattern matches nothing.
func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name)
	return ok
}
