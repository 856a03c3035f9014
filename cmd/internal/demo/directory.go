package demo

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"mars/internal/format/input"
	"mars/internal/sys/lists"
)

// makeDir creates the directory of the demo, and an alias if marsd cannot use its path.
func (s *scenario) makeDir() error {
	dir, err := createDir(s.opt.Dir)
	if err != nil {
		return err
	}
	s.dir = dir
	if isUsable(dir) {
		return nil
	}
	alias := "/tmp/mars-demo-" + rand.Text()[:10]
	if err := os.Symlink(dir, alias); err != nil {
		return err
	}
	s.alias = alias
	return nil
}

// createDir creates a directory, or a temporary one if name is empty, and returns its absolute path.
func createDir(name string) (string, error) {
	if name == "" {
		parent, err := filepath.Abs(os.TempDir())
		if err != nil {
			return "", err
		}
		return os.MkdirTemp(parent, "mars-demo-")
	}
	dir, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	return dir, os.Mkdir(dir, 0o700)
}

// maxSocketPath is what the kernel accepts for the path of a unix socket.
const maxSocketPath = 107

// isUsable reports whether a path is short enough for the unix sockets below it, and whether the setting pools, whose
// words are separated by blanks and commas, can name it.
func isUsable(dir string) bool {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-", r)
	}
	return len(dir+"/alpha/run/"+resource+".sock") <= maxSocketPath && !strings.ContainsFunc(dir, isSpecial)
}

// nodeDir returns the path by which a node uses its directory.
func (s *scenario) nodeDir(name string) string {
	return filepath.Join(cmp.Or(s.alias, s.dir), name)
}

// install copies the binary and puts a marsadm beside it.
func (s *scenario) install(exe string) (string, error) {
	bin := filepath.Join(s.dir, "bin")
	if err := os.Mkdir(bin, 0o700); err != nil {
		return "", err
	}
	b, err := os.ReadFile(exe)
	if err != nil {
		return "", err
	}
	to := filepath.Join(bin, "marsd")
	script := fmt.Sprintf("#!/bin/sh\nexec %s demo marsadm \"$@\"\n", input.ShellWord(to))
	return to, errors.Join(os.WriteFile(to, b, 0o700), os.WriteFile(filepath.Join(bin, "marsadm"), []byte(script), 0o700))
}

// leftovers returns what the demo has made in the file system.
func (s *scenario) leftovers() []string {
	return lists.Filter([]string{s.dir, s.alias}, func(path string) bool { return path != "" })
}
