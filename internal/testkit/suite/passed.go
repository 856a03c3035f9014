package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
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
	needed := s.references.dependenciesOf(p, s.catalog)
	for _, name := range files {
		if !needed.include(name) {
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

// change is the difference between the working tree and a commit that has passed all parts.
type change struct {
	since string
	files []string
}

// readChange asks git for the files that differ from a commit. These include deleted and untracked ones.
func readChange(root, since string) (*change, error) {
	c := &change{since: since}
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", "--end-of-options", since, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		git := exec.Command("git", args...)
		git.Dir = root
		git.Stderr = os.Stderr
		out, err := git.Output()
		if err != nil {
			return nil, fmt.Errorf("find the changes since %s: %w", since, err)
		}
		c.files = append(c.files, strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })...)
	}
	return c, nil
}

// isUnaffected reports whether the suite has a change, and none of its files can affect the part. A change of the table
// can concern any part.
func (s *suite) isUnaffected(p *part) bool {
	if s.change == nil || slices.Contains(s.change.files, ownDir+"/parts.go") {
		return false
	}
	return !slices.ContainsFunc(s.change.files, s.references.dependenciesOf(p, s.catalog).include)
}
