// Package overlay builds changed versions of this project for tests: pieces of source files are replaced on the way to
// the compiler (go build -overlay), the files in the repository stay as they are.
package overlay

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Patch replaces a piece of a source file, which must occur in it exactly once. If Old is empty, New is a file that is added.
type Patch struct {
	File     string // absolute, or relative to the root of this module
	Old, New string
}

// ErrNoMatch: the source has changed, and the patch has to be adapted.
var ErrNoMatch = errors.New("patch does not match")

// Root returns the directory of this module.
func Root() string {
	_, self, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(self), "../../..")
}

// Write puts the patched files and their list into dir. It returns the flag for go build and go test.
func Write(dir string, patches []Patch) (flag string, err error) {
	replace := map[string]string{}
	for i, p := range patches {
		from := p.File
		if !filepath.IsAbs(from) {
			from = filepath.Join(Root(), from)
		}
		text := p.New
		if p.Old != "" {
			b, err := os.ReadFile(cmp.Or(replace[from], from))
			if err != nil {
				return "", err
			}
			if n := strings.Count(string(b), p.Old); n != 1 {
				return "", fmt.Errorf("%s: %w: %d times instead of once: %q", p.File, ErrNoMatch, n, p.Old)
			}
			text = strings.Replace(string(b), p.Old, p.New, 1)
		}
		if replace[from] == "" {
			replace[from] = filepath.Join(dir, fmt.Sprintf("%d-%s", i, filepath.Base(from)))
		}
		if err := os.WriteFile(replace[from], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return "-overlay=" + name, os.WriteFile(name, list, 0o600)
}
