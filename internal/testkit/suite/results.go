package main

import (
	"bufio"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// module is the path of the module, with which the import paths of its packages begin.
const module = "mars/"

// outcome is the result of a test or subtest. Its name is empty for a package.
type outcome struct {
	dir, name string
	output    string
	elapsed   time.Duration
}

func (o outcome) String() string { return o.dir + ":" + o.name }

// results is the parsed output of go test -json.
type results struct {
	passed, failed, skipped []outcome
	// failures is the output of failed builds, packages and tests, and of tests that did not end.
	failures string
}

func (r *results) allSkipped() bool { return len(r.skipped) > 0 && len(r.passed)+len(r.failed) == 0 }

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// readResults parses the output of go test -json. Lines that are no events count as the output of a failure.
func readResults(from io.Reader) (results, error) {
	var r results
	var failures strings.Builder
	running := map[[2]string][]string{} // output by package and test
	for in := bufio.NewReader(from); ; {
		line, err := in.ReadBytes('\n')
		if err != nil && len(line) == 0 {
			// A panic or a time limit ends a process before its tests have a result.
			for _, key := range slices.SortedFunc(maps.Keys(running), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
				failures.WriteString(strings.Join(running[key], ""))
			}
			r.failures = failures.String()
			if err == io.EOF {
				err = nil
			}
			return r, err
		}
		var e event
		if json.Unmarshal(line, &e) != nil || e.Action == "" {
			failures.Write(line)
			continue
		}
		key := [2]string{e.Package, e.Test}
		switch e.Action {
		case "build-output":
			failures.WriteString(e.Output)
		case "output":
			if !strings.HasPrefix(e.Output, "=== ") {
				running[key] = append(running[key], e.Output)
			}
		case "pass", "fail", "skip":
			o := outcome{strings.TrimPrefix(e.Package, module), e.Test, strings.Join(running[key], ""), time.Duration(e.Elapsed * float64(time.Second))}
			delete(running, key)
			if e.Action == "fail" {
				failures.WriteString(o.output)
			}
			r.add(e.Action, o)
		}
	}
}

// add counts the outcome of a test. Packages do not count.
func (r *results) add(action string, o outcome) {
	switch {
	case o.name == "":
	case action == "pass":
		o.output = ""
		r.passed = append(r.passed, o)
	case action == "fail":
		r.failed = append(r.failed, o)
	default:
		r.skipped = append(r.skipped, o)
	}
}
