package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// hangLimit ends a package that hangs, with the stacks of its goroutines. It is long enough for a busy machine.
const hangLimit = 90 * time.Minute

// allTags includes the tests that README's command leaves out: those of real programs, and those of the linter.
const allTags = "-tags=e2e,lint"

// These settings of the garbage collector trade memory for processor time. Compiler and linker are short-lived, so
// they collect garbage only near a limit. Package realnode hides GOGC from marsd.
const (
	toolMemory = "GOGC=off GOMEMLIMIT=1GiB"
	testMemory = "GOGC=400 GOMEMLIMIT=off"
)

// exactPriority gives an exact part three times the usual share of a processor, because it has one thread and other parts
// have many. Without root, nice only warns.
const exactPriority = "nice -n -5"

// report is the result of a part.
type report struct {
	results
	part               *part
	notRun             string // why the part has not run; the results are then those of an earlier run, or empty
	processor, elapsed time.Duration
	err                error
}

// execute runs a part. Each of its scenarios runs for the given time.
func (s *suite) execute(p *part, scenario time.Duration) (r report) {
	r.part = p
	began := time.Now()
	digest, err := s.digest(p)
	if gone := os.Remove(s.file(p, ".passed")); !errors.Is(gone, fs.ErrNotExist) {
		err = errors.Join(err, gone)
	}
	if err == nil {
		r.processor, err = s.runCommands(p, scenario)
	}
	r.elapsed, r.err = time.Since(began), errors.Join(err, s.judge(&r))
	if r.err == nil && !r.allSkipped() {
		r.err = s.notePassed(p, digest)
	}
	return r
}

// runCommands runs all commands of a part, also after one has failed, and writes their output to the part's log. It
// returns the processor time of the commands and of the processes that they have waited for.
func (s *suite) runCommands(p *part, scenario time.Duration) (processor time.Duration, err error) {
	log, err := os.Create(s.file(p, ".log"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	scratch, err := os.MkdirTemp("", "suite")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(scratch)
	lines, err := s.commands(p, scratch)
	if errors.Is(err, overlay.ErrUnknownRelease) {
		return 0, s.skipAll(p, log, err.Error())
	}
	env := slices.Concat(os.Environ(), p.env, []string{"MARS_TESTS=" + p.runsAs().String(), testutil.RequireVariable + "=1"})
	if p.scenarios > 0 {
		env = append(env, "MARS_SOAK="+max(scenario, time.Second).Round(time.Second).String())
	}
	if p.sharesLoad() {
		env = append(env, "MARS_E2E_HALF=1") // not -parallel, which csi-sanity refuses
	}
	for _, line := range lines {
		cmd := exec.Command(line[0], line[1:]...)
		cmd.Dir = s.root
		cmd.Env = env
		cmd.Stdout = log
		cmd.Stderr = log
		if failed := cmd.Run(); failed != nil {
			err = errors.Join(err, failed)
		}
		if state := cmd.ProcessState; state != nil {
			processor += state.UserTime() + state.SystemTime()
		}
	}
	return processor, err
}

// skipAll writes to log what go test would print if each test of the part called testutil.Skip.
func (s *suite) skipAll(p *part, log io.Writer, why string) (err error) {
	out := json.NewEncoder(log)
	for _, t := range s.catalog {
		if p.selects(t) {
			err = errors.Join(err,
				out.Encode(event{Action: "output", Package: module + t.dir, Test: t.name, Output: testutil.SkipLacks + why + "\n"}),
				out.Encode(event{Action: "skip", Package: module + t.dir, Test: t.name}))
		}
	}
	return err
}

// commands returns the command lines of a part. They may need files in the directory scratch.
func (s *suite) commands(p *part, scratch string) (lines [][]string, err error) {
	if p.command != nil {
		return [][]string{p.command}, nil
	}
	limit := hangLimit
	if p.tier == testutil.TierSoak {
		limit = 24 * time.Hour
	}
	// The cache of go test does not know the programs that a test builds. The linters include go vet.
	goCommand, goTest := []string{"go"}, []string{"test", allTags, "-json", "-count=1", "-vet=off", "-timeout=" + limit.String()}
	runner := "env " + testMemory
	var testFlags []string
	if p.race {
		compiler := overlay.NoDebugInfo
		if p.tier != testutil.TierSoak {
			compiler += " -l" // these parts spend more time on inlining than it saves
		}
		goTest = append(goTest, "-race", compiler)
	}
	if p.sharesLoad() {
		goTest = append(goTest, "-p=2")
	}
	if p.exact {
		tc, err := overlay.FindToolchain()
		if err != nil {
			return nil, err
		}
		goCommand = tc.Go
		flag, err := mutants.WriteExact(tc, scratch)
		if err != nil {
			return nil, err
		}
		goTest, testFlags = append(goTest, flag, overlay.NoDebugInfo), []string{"-sim.share=" + cmp.Or(p.share, "0/1")}
		runner += " " + exactPriority
	}
	for _, b := range p.batches(s.catalog) {
		line := slices.Concat(strings.Fields("env "+toolMemory), goCommand, goTest, []string{"-exec=" + runner}, b.packages, testFlags)
		if b.names != nil {
			line = append(line, "-run=^("+strings.Join(b.names, "|")+")$")
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// judge reads the log of a part into r. It returns an error for each skipped test that runs nowhere else.
func (s *suite) judge(r *report) error {
	log, err := os.Open(s.file(r.part, ".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	r.results, err = readResults(log)
	for _, o := range r.skipped {
		err = errors.Join(err, checkSkip(s.parts, s.catalog, o))
	}
	return err
}
