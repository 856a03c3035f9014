package testutil

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

// floors orders the top-level directories. Outside its tests, a directory imports only from lower floors.
var floors = map[string]int{"internal": 0, "logfile": 1, "symlinktree": 1, "transport": 1, "device": 2, "cluster": 3,
	"cmd": 4, "bench": 5, "e2e": 5, "vmtest": 5}

const (
	maxSubdirectories = 20
	maxMethods        = 90
)

var (
	ownImport = regexp.MustCompile(`^(?:import |\t)(?:[\w.]+ )?"mars/(\w+)[\w/]*"\s`)
	receiver  = regexp.MustCompile(`^func \((?:\w+ )?\*?(\w+)`)
)

// structureFaults returns the places in which a source tree breaks the rules of docs/internals/ARCHITECTURE.md.
func structureFaults(t *testing.T, root fs.FS) (faults []string) {
	counts := map[string]int{}
	count := func(what string, limit int) {
		if counts[what]++; counts[what] == limit+1 {
			faults = append(faults, fmt.Sprintf("more than %d %s", limit, what))
		}
	}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || name == "dist"):
			return fs.SkipDir
		case d.IsDir():
			count("directories in "+path.Dir(name), maxSubdirectories)
		}
		if path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		top, _, _ := strings.Cut(name, "/")
		text, err := fs.ReadFile(root, name)
		for line := range strings.Lines(string(text)) {
			if m := ownImport.FindStringSubmatch(line); m != nil && m[1] != top && floors[m[1]] >= floors[top] {
				faults = append(faults, name+" imports "+m[1]+", which is not on a lower floor")
			}
			if m := receiver.FindStringSubmatch(line); m != nil {
				count("methods of "+path.Dir(name)+"."+m[1], maxMethods)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return faults
}

func TestStructure(t *testing.T) {
	for _, fault := range structureFaults(t, os.DirFS("../../..")) {
		t.Error(fault)
	}
}

// Negative control: TestStructure finds each kind of fault.
func TestStructureFinds(t *testing.T) {
	root := fstest.MapFS{
		"internal/up.go":      {Data: []byte("import \"mars/logfile\"\n")},
		"logfile/sideways.go": {Data: []byte("import (\n\tx \"mars/transport\"\n\t\"mars/internal/sys/vfs\"\n)\n")},
		"device/large.go":     {Data: bytes.Repeat([]byte("func (e *Engine) m() {}\n"), maxMethods+1)},
	}
	for i := range maxSubdirectories + 1 {
		root[fmt.Sprintf("cmd/%d/main.go", i)] = &fstest.MapFile{}
	}
	if got := structureFaults(t, root); len(got) != 4 {
		t.Errorf("%q, want 4 faults", got)
	}
}
