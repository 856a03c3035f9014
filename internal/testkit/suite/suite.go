package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// suite runs parts in one repository.
type suite struct {
	root       string
	parts      []part // of all tiers
	catalog    catalog
	references references
	out        io.Writer

	slots  int     // number of parts that run at the same time
	repeat bool    // also run the parts that have passed
	change *change // if not nil, only the parts that it can affect run

	began   time.Time
	reports []report
}

// ownDir is the directory of this command.
const ownDir = "internal/testkit/suite"

// cacheDir holds the log of each part, and the digest with which the part has passed.
const cacheDir = ".cache/tests"

// newSuite returns an error if the table of parts does not fit the tests below root.
func newSuite(root string, table []part, out io.Writer) (*suite, error) {
	files, err := sourceFiles(root)
	if err != nil {
		return nil, err
	}
	c, err := readCatalog(root, files)
	if err != nil {
		return nil, err
	}
	if faults := checkTable(table, c); faults != nil {
		return nil, fmt.Errorf("correct the table in %s/parts.go:\n%s", ownDir, strings.Join(faults, "\n"))
	}
	refs, err := readReferences(root, files)
	if err != nil {
		return nil, err
	}
	s := &suite{root: root, parts: table, catalog: c, references: refs, out: out, slots: 1, began: time.Now()}
	return s, os.MkdirAll(filepath.Join(root, cacheDir), 0o755)
}

// file returns the path of one of a part's files in cacheDir.
func (s *suite) file(p *part, extension string) string {
	return filepath.Join(s.root, cacheDir, p.name+extension)
}

// test runs the parts that have not passed, and prints the summary.
func (s *suite) test(chosen []part) error {
	s.printHeader("processor")
	s.schedule(s.pending(chosen), 0)
	return s.summarise()
}

// soak is test within a time budget. Parts of a fixed length run first; the others share the remaining time.
func (s *suite) soak(chosen []part, limit time.Duration) error {
	s.printHeader("elapsed")
	fixed, timed, postponed := planSoak(s.pending(chosen), limit)
	s.schedule(fixed, 0)
	if len(timed) > 0 {
		turns := (len(timed) + s.slots - 1) / s.slots
		s.schedule(timed, (limit-time.Since(s.began))/time.Duration(turns))
	}
	for _, p := range postponed {
		fmt.Fprintf(s.out, "%-18s not run: make soak PARTS=%[1]s TIME=%.0fm has the time for it\n", p.name, p.budget.Minutes())
	}
	err := s.summarise()
	if len(s.reports) == 0 {
		err = errors.Join(err, errors.New("no part fits into the time budget"))
	}
	return err
}

// planSoak takes parts of a fixed length while their budgets fit into the limit. If there are parts with scenarios, it
// leaves a third of the limit to them.
func planSoak(pending []*part, limit time.Duration) (fixed, timed, postponed []*part) {
	if slices.ContainsFunc(pending, func(p *part) bool { return p.scenarios > 0 }) {
		limit -= limit / 3
	}
	for _, p := range pending {
		switch {
		case p.scenarios > 0:
			timed = append(timed, p)
		case p.budget <= limit:
			fixed, limit = append(fixed, p), limit-p.budget
		default:
			postponed = append(postponed, p)
		}
	}
	return fixed, timed, postponed
}

// pending returns the parts that have to run. It reports the others, with their earlier results if they have some.
func (s *suite) pending(chosen []part) (pending []*part) {
	for i := range chosen {
		p := &chosen[i]
		earlier := report{part: p, notRun: "passed before with these sources"}
		switch {
		case !s.repeat && s.hasPassed(p) && s.judge(&earlier) == nil:
			s.add(earlier)
		case s.isUnaffected(p):
			s.add(report{part: p, notRun: "no change since " + s.change.since + " affects it"})
		default:
			pending = append(pending, p)
		}
	}
	return pending
}

// schedule runs parts side by side. A part with scenarios runs for about share.
func (s *suite) schedule(queue []*part, share time.Duration) {
	var running []*part
	ended := make(chan report)
	for len(queue)+len(running) > 0 {
		if p := next(queue, running, s.slots); p != nil {
			queue, running = without(queue, p), append(running, p)
			go func() { ended <- s.execute(p, share/time.Duration(max(1, p.scenarios))) }()
			continue
		}
		r := <-ended
		running = without(running, r.part)
		s.add(r)
	}
}

func without(list []*part, p *part) []*part {
	return slices.DeleteFunc(slices.Clone(list), func(q *part) bool { return q == p })
}

// next returns the part that starts now, or nil. One part that waits runs beside parts that compute; a second one starts
// only when none of those is left. Parts that need all processors run last.
func next(queue, running []*part, slots int) *part {
	first := func(wanted func(p *part) bool) *part {
		if i := slices.IndexFunc(queue, wanted); i >= 0 {
			return queue[i]
		}
		return nil
	}
	waits := func(p *part) bool { return p.waits && !p.alone }
	computes := func(p *part) bool { return !p.waits && !p.alone }
	switch {
	case len(running) >= slots || slices.ContainsFunc(running, func(p *part) bool { return p.alone }):
		return nil
	case first(waits) != nil && !slices.ContainsFunc(running, waits):
		return first(waits)
	case first(computes) != nil:
		return first(computes)
	case first(waits) != nil && len(running) < slots-1:
		return first(waits)
	case len(running) == 0 && len(queue) > 0:
		return queue[0]
	}
	return nil
}
