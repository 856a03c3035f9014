package admission

import (
	"slices"
	"strings"
	"testing"
)

func TestUseOfSecrets(t *testing.T) {
	for _, tc := range []struct{ have, others, want string }{
		{"a", "", "a"},
		{"a", "a b,a", "a"},       // a member has a newer file, which has to be copied here
		{"a,b", "", "b"},          // alone in the cluster
		{"a,b", "a", "a,b"},       // a member does not have the new one
		{"a,b", "a,b a", "a,b"},   // one of two
		{"a,b", "a,b -", "a,b"},   // a member of the first release publishes nothing
		{"a,b", "a,b a,b", "b,a"}, // all have the new one: present it
		{"a,b", "b,a a,b", "b,a"}, // one still presents the old one
		{"a,b", "b,a b,a", "b"},   // all present the new one: the old one ends
		{"a,b", "b b,a", "b"},
	} {
		var others [][]string
		for o := range strings.FieldsSeq(tc.others) {
			others = append(others, strings.Split(strings.Trim(o, "-"), ","))
		}
		if got := secretsToUse(strings.Split(tc.have, ","), others); !slices.Equal(got, strings.Split(tc.want, ",")) {
			t.Errorf("a file with %s, others %s: uses %v, want %s", tc.have, tc.others, got, tc.want)
		}
	}
}

// Nodes follow the rule one after the other, in any order and with outdated knowledge of each other. They always admit
// each other, and end with the new secret alone.
func TestSecretsChangeWithoutOutage(t *testing.T) {
	const nodes = 3
	var walk func(files [nodes]string, uses [nodes]string, heard [nodes][nodes]string)
	visited := make(map[string]bool)
	ends := 0
	walk = func(files, uses [nodes]string, heard [nodes][nodes]string) {
		key := strings.Join(files[:], " ") + "|" + strings.Join(uses[:], " ") + "|" + strings.Join(heard[0][:], " ") + "|" + strings.Join(heard[1][:], " ") + "|" + strings.Join(heard[2][:], " ")
		if visited[key] {
			return
		}
		visited[key] = true
		for i := range nodes {
			for j := range nodes {
				if shown, _, _ := strings.Cut(uses[i], ","); !strings.Contains(uses[j], shown) {
					t.Fatalf("node %d presents %s, but node %d admits only %s (files %v)", i, shown, j, uses[j], files)
				}
			}
		}
		moved := false
		for i := range nodes {
			if files[i] == "a" { // the operator copies the file
				next := files
				next[i] = "a,b"
				moved = true
				walk(next, uses, heard)
			}
			var others [][]string
			for j := range nodes {
				if j != i {
					others = append(others, strings.Split(heard[i][j], ","))
				}
			}
			if got := strings.Join(secretsToUse(strings.Split(files[i], ","), others), ","); got != uses[i] {
				next, file := uses, files
				next[i] = got
				if !strings.Contains(got, ",") {
					file[i] = got
				}
				moved = true
				walk(file, next, heard)
			}
			for j := range nodes {
				if heard[i][j] != uses[j] {
					next := heard
					next[i][j] = uses[j]
					moved = true
					walk(files, uses, next)
				}
			}
		}
		if !moved {
			ends++
			if uses != [nodes]string{"b", "b", "b"} {
				t.Fatalf("the change ends with %v, want only the new secret", uses)
			}
		}
	}
	start := [nodes]string{"a", "a", "a"}
	walk(start, start, [nodes][nodes]string{start, start, start})
	t.Logf("%d states, %d ends", len(visited), ends)
	if ends == 0 {
		t.Error("no end was reached")
	}
}
