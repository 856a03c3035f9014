package cluster

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"
)

// Node connects the parts of a node. New state and its methods belong to a type of their own.
func TestNodeStaysSmall(t *testing.T) {
	const limit = 90
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	method := regexp.MustCompile(`(?m)^func \((\w+ )?\*?Node\) `)
	count := 0
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		count += len(method.FindAll(text, -1))
	}
	// Reflection sees the exported methods only; the search has to find at least those.
	if exported := reflect.TypeFor[*Node]().NumMethod(); count < exported || count > limit {
		t.Errorf("Node has %d methods, want %d to %d", count, exported, limit)
	}
}
