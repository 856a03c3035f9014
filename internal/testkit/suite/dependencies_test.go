package main

import (
	"go/build"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// repository is the root of the real sources.
const repository = "../../.."

// Which of the real parts a file affects.
func TestDependenciesOfRealParts(t *testing.T) {
	t.Parallel()
	files, err := sourceFiles(repository)
	must(t, err)
	c, err := readCatalog(repository, files)
	must(t, err)
	refs, err := readReferences(repository, files)
	must(t, err)
	watched := []string{"e2e-roles", "e2e-manuals", "e2e-csi", "sim-files", "sim-mutants", "unit-device", "vm"}
	needed := map[string]dependencies{}
	for _, name := range watched {
		i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
		needed[name] = refs.dependenciesOf(&parts[i], c)
	}
	for file, want := range map[string][]string{
		"go.mod":                                 watched,
		"internal/testkit/suite/execute.go":      watched,
		"internal/testkit/mutants/product.go":    {"e2e-roles", "e2e-manuals", "sim-files", "sim-mutants", "unit-device"},
		"logfile/writer.go":                      watched,
		"cluster/plan/deleted.go":                {"e2e-roles", "e2e-manuals", "e2e-csi", "sim-files", "sim-mutants", "vm"},
		"cmd/internal/web/page.go":               {"e2e-roles", "e2e-manuals", "e2e-csi", "vm"},
		"cmd/marscsi/main.go":                    {"e2e-csi", "vm"},
		"cluster/sim/sim_test.go":                {"sim-files", "sim-mutants"},
		"cluster/sim/testdata/scenarios/new.txt": {"sim-files", "sim-mutants"},
		"symlinktree/testdata/kernel/new.list":   {"e2e-roles"},
		"docs/start/TRY.md":                      {"e2e-roles", "e2e-manuals", "e2e-csi"},
		"logfile/writer_test.go":                 nil,
	} {
		for _, name := range watched {
			if got := needed[name].include(file); got != slices.Contains(want, name) {
				t.Errorf("%s affects the part %s: %v", file, name, got)
			}
		}
	}
}

// A clone in which no part has run yet runs only those that its change can affect.
func TestChangeSinceCommit(t *testing.T) {
	t.Parallel()
	git := testutil.Program(t, "git")
	for want, edit := range map[string]func(m sample){
		"":    func(sample) {},
		"a":   func(m sample) { m.write("a/untracked.go", "package a\n") },
		"b":   func(m sample) { m.setTest("b", "t.Log()") },
		"a b": func(m sample) { m.write(ownDir+"/parts.go", "package main\n") },
	} {
		m := newSample(t)
		m.write(".gitignore", ".cache\n")
		for _, line := range []string{"init", "add .", "-c user.name=test -c user.email=test@example.org commit -m first"} {
			cmd := exec.Command(git, strings.Fields(line)...)
			cmd.Dir = m.root
			must(t, cmd.Run())
		}
		edit(m)
		var out strings.Builder
		s, err := newSuite(m.root, []part{partA, partB}, &out)
		must(t, err)
		s.change, err = readChange(m.root, "HEAD")
		must(t, err)
		pending := s.pending(s.parts)
		skipped := strings.Count(out.String(), "no change since HEAD affects it")
		if got := names(pending...); got != want || len(pending)+skipped != len(s.parts) {
			t.Errorf("the parts %q run, want %q\n%s", got, want, &out)
		}
		if _, err := readChange(m.root, "no-such-commit"); err == nil {
			t.Error("an unknown commit counts as one without changes")
		}
	}
}

// README's command builds no test that needs real programs, machines or released versions.
func TestRealProgramsNeedTheTag(t *testing.T) {
	t.Parallel()
	files, err := sourceFiles(repository)
	must(t, err)
	for _, name := range files {
		top, _, _ := strings.Cut(name, "/")
		isExempt := path.Ext(name) != ".go" || name == top+"/doc.go" || strings.Contains(name, "/testdata/")
		if isExempt || !slices.Contains([]string{"e2e", "vmtest"}, top) {
			continue
		}
		isBuilt, err := build.Default.MatchFile(filepath.Split(filepath.Join(repository, name)))
		must(t, err)
		if isBuilt {
			t.Errorf("%s lacks the line //go:build e2e", name)
		}
	}
}
