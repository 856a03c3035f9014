package testutil

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// CheckReleased compares an interface, one item per line, with the lists of released versions in testdata/released. All
// their items must still exist. If write is a file name, today's list is written there instead.
func CheckReleased(t *testing.T, write string, today map[string]bool) {
	t.Helper()
	if write != "" {
		if err := os.WriteFile(write, []byte(strings.Join(slices.Sorted(maps.Keys(today)), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	files, err := filepath.Glob("testdata/released/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no list of a released version", err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(data)) {
			if item := strings.TrimSpace(line); !today[item] {
				t.Errorf("%s: scripts of that version use %q, which is missing or has another type", file, item)
			}
		}
	}
}
