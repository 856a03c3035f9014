package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/treetext"
)

// Each command prints one document: after a wrong option, without its tree, and in a golden run for each exit code.
// TestEveryVerbIsGolden ensures that these runs include a success.
func TestEveryCommandPrintsOneDocument(t *testing.T) {
	r := newRig(t, "hosta")
	for _, v := range allVerbs() {
		runs := [][]string{{v.name, "--nonsense", "--json"}}
		if !v.noTree {
			runs = append(runs, append([]string{v.name, "--json", "--root=$DIR/none"}, slices.Repeat([]string{"r0"}, v.min+min(1, int(v.res)))...))
		}
		for _, words := range runs {
			if doc := wantDocument(t, words, r.run(words...)); doc.Command != v.name || len(doc.Errors) == 0 {
				t.Errorf("%q: command %q with the errors %v", words, doc.Command, doc.Errors)
			}
		}
	}
	for _, file := range filesWithEachOutcome(t) {
		t.Run(strings.TrimPrefix(file, "testdata/"), func(t *testing.T) {
			t.Parallel()
			golden(t, file, runWithJSON)
		})
	}
}

// filesWithEachOutcome returns the golden files that are the first to end a command with some exit code.
func filesWithEachOutcome(t *testing.T) []string {
	files, err := filepath.Glob("testdata/*/*.txt")
	must(t, err)
	seen := map[string]bool{}
	return slices.DeleteFunc(files, func(file string) bool {
		known := len(seen)
		_, parts := treetext.ReadParts(t, file)
		for _, p := range parts {
			if kind, args, _ := strings.Cut(p.Head, " "); kind == "run" || kind == "long" {
				n, _ := normalise(strings.Fields(args))
				if isMacroCommand(n.command) {
					n.command = "view-NAME"
				}
				exit, _, _ := strings.Cut(p.Body, "\n")
				seen[n.command+" "+exit] = true
			}
		}
		return len(seen) == known
	})
}

// runWithJSON runs a command with --json. want is its result without that option.
func runWithJSON(r *rig, words []string, want string) {
	n, _ := normalise(words)
	res := r.run(append([]string{"--json"}, words...)...)
	r.settle()
	if !strings.HasPrefix(want+"\n", fmt.Sprintf("exit %d\n", res.code)) && n.command != "top" {
		r.t.Errorf("%q: --json changes the exit code to %d: %s", words, res.code, res.err)
	}
	v := cmp.Or(findVerb(n.command), &verb{})
	bare := v.bare != "" && !slices.Contains(n.args, "--dry-run") && (n.command != "snapshot" || n.afterDashes > 0)
	switch {
	case bare && (res.code == ExitDone || (n.command == "cat" && strings.Contains(want, "\n| "))):
		if strings.Contains(res.out, `"lamport_time_seconds"`) || (res.out != "") != strings.Contains(want, "\n| ") {
			r.t.Errorf("%q: want its bare output, got %q", words, res.out)
		}
	case bare && v.bare == childKeepsOutput && res.out == "": // it has failed after the program has run
	default:
		if doc := wantDocument(r.t, words, res); (len(doc.Errors) == 0) != (res.code == ExitDone) && doc.Command != "check" {
			r.t.Errorf("%q: exit code %d with the errors %v", words, res.code, doc.Errors)
		}
	}
}

func wantDocument(t testing.TB, words []string, res result) (doc struct {
	jsonHead
	Errors []errorReport
}) {
	t.Helper()
	if err := json.Unmarshal([]byte(res.out), &doc); err != nil || doc.Format != jsonFormat {
		t.Errorf("%q prints no single document: %v\n%s", words, err, res.out)
	}
	return doc
}
