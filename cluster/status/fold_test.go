package status

import (
	"slices"
	"testing"
)

func TestFold(t *testing.T) {
	on := func(node, res string) Problem {
		return Problem{Condition: "split-brain", Resources: []string{res}, On: node}
	}
	list := []Problem{on("a", "r0"), on("b", "r0"), on("c", "r0"), on("a", "r1"), on("", "r2"), on("", "r2")}
	var got []string
	for _, p := range FoldProblems(list) {
		got = append(got, p.On)
	}
	if want := []string{"a, b, c", "a", "", ""}; !slices.Equal(got, want) || list[0].On != "a" {
		t.Errorf("nodes %q, want %q; the first entry of the summary names %q, want a", got, want, list[0].On)
	}
}
