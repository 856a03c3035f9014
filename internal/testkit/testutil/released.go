package testutil

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// releasedList has the interface of the last release, one item per line. An item that the changelog withdraws is deleted
// there.
const releasedList = "testdata/released.txt"

// CheckReleased fails for each item of the last release that today's interface lacks. With record, it stores today's
// list instead.
func CheckReleased(t *testing.T, record bool, today map[string]bool) {
	t.Helper()
	if record {
		if err := os.WriteFile(releasedList, []byte(strings.Join(slices.Sorted(maps.Keys(today)), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	data, err := os.ReadFile(releasedList)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if item := strings.TrimSpace(line); !today[item] {
			t.Errorf("programs for the last release use %q, which is missing or has another type", item)
		}
	}
}
