package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// settings are the variables of the environment that change what a test does.
var settings = []string{"GOFLAGS", "MARS_SEED", "MARS_SOAK", "VMTEST_KERNEL", "VMTEST_CORES", "VMTEST_CPU"}

// digest returns a digest of the part, the Go version, the user, the settings, and the files that the part depends on.
func (s *suite) digest(p *part) (string, error) {
	files, err := sourceFiles(s.root)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version(), os.Geteuid(), p.runsAs(), p.tests, p.except, p.command, p.race, p.exact, p.share, p.env)
	for _, name := range settings {
		fmt.Fprintln(sum, name, os.Getenv(name))
	}
	tested := map[string]bool{}
	for _, t := range s.catalog {
		tested[t.dir] = tested[t.dir] || p.selects(t)
	}
	for _, name := range files {
		optional := strings.HasSuffix(name, ".md") || strings.HasSuffix(name, "_test.go") || path.Dir(name) == ownDir
		if optional && !tested[path.Dir(name)] && !slices.ContainsFunc(p.reads, func(r string) bool { return strings.HasPrefix(name, r) }) {
			continue
		}
		content, err := os.ReadFile(filepath.Join(s.root, name))
		info, statErr := os.Stat(filepath.Join(s.root, name))
		if err := errors.Join(err, statErr); err != nil {
			return "", err
		}
		fmt.Fprintf(sum, "%q %v %x\n", name, info.Mode(), sha256.Sum256(content))
	}
	return fmt.Sprintf("%x\n", sum.Sum(nil)), nil
}

// ownDir is the directory of this command. A change of one part in it does not concern the other parts.
const ownDir = "internal/testkit/suite"

// hasPassed reports whether the last run of the part has passed with the present sources.
func (s *suite) hasPassed(p *part) bool {
	last, err := os.ReadFile(s.file(p, ".passed"))
	if err != nil || p.scenarios > 0 {
		return false
	}
	now, err := s.digest(p)
	return err == nil && now == string(last)
}

// notePassed records the success of a part that began with the given digest, unless the sources have changed since.
func (s *suite) notePassed(p *part, began string) error {
	if now, err := s.digest(p); err != nil || now != began {
		return err
	}
	return os.WriteFile(s.file(p, ".passed"), []byte(began), 0o644)
}
