package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"mars/cmd/internal/settings"
)

const root = "../../.."

// TestCurrent: the generated files in the repository are up to date.
func TestCurrent(t *testing.T) {
	files, err := generate(root)
	if err != nil {
		t.Fatal(err)
	}
	if len(files) != 11 {
		t.Errorf("%d files, want 11", len(files))
	}
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(root, name))
		if err != nil || string(got) != want {
			t.Errorf("%s is out of date (%v): run make man", name, err)
		}
	}
}

// TestPromises: the tests that docs/internals/PROMISES.md names exist.
func TestPromises(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/internals/PROMISES.md"))
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile("`([a-z0-9/]+)` (Test[A-Za-z0-9]+)").FindAllStringSubmatch(string(page), -1)
	if len(named) < 16 {
		t.Fatalf("only %d tests are named in docs/internals/PROMISES.md, want at least 16", len(named))
	}
	for _, n := range named {
		files, _ := filepath.Glob(filepath.Join(root, n[1], "*_test.go"))
		below, _ := filepath.Glob(filepath.Join(root, n[1], "*", "*_test.go"))
		if files = append(files, below...); !slices.ContainsFunc(files, func(file string) bool {
			source, err := os.ReadFile(file)
			return err == nil && strings.Contains(string(source), "\nfunc "+n[2]+"(t *testing.T)")
		}) {
			t.Errorf("%s has no %s, which docs/internals/PROMISES.md names", n[1], n[2])
		}
	}
}

// TestManualsRender: groff formats the manual pages without a warning, and they have the main commands.
func TestManualsRender(t *testing.T) {
	files, err := generate(root)
	if err != nil {
		t.Fatal(err)
	}
	for name, words := range map[string][]string{
		"docs/man/marsadm.8": {"create-resource RES DISK [DEVICE [SIZE]]", "--ignore-sync", "Exit codes and waiting", "EXIT STATUS", "merge-cluster PEER"},
		"docs/man/marsd.8":   {"--durability", "SIGHUP", "--nbd-dir"},
		"docs/man/mars.5":    {"version-N-H", "@escvar{VAR}", "^{VAR}", "PathModified=@{resdir}/systemd-trigger"},
	} {
		page := files[name]
		for _, w := range words {
			if !strings.Contains(strings.ReplaceAll(page, `\-`, "-"), w) {
				t.Errorf("%s does not have %q", name, w)
			}
		}
		path, err := exec.LookPath("groff")
		if err != nil {
			continue // groff is not installed
		}
		cmd := exec.Command(path, "-man", "-Tutf8", "-ww", "-z")
		cmd.Stdin = strings.NewReader(page)
		if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("groff warns about %s: %v: %s", name, err, out)
		}
	}
}

// The example file with all settings is valid. Without the comment signs it has the default values.
func TestSettingsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marsd.conf")
	read := func(text string) *settings.Settings {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := settings.Read([]string{"--config", path})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	t.Setenv("MARS_ROOT", "")
	t.Setenv("MARS_SECRET", "/etc/mars/secret")
	text := settingsFile(settingsFlags())
	plain := read(text)
	all := regexp.MustCompile(`(?m)^#([a-z-]+ =)`).ReplaceAllString(text, "$1")
	all = strings.Replace(all, "\nnode =\n", "\nnode = another\n", 1) // its default depends on the machine
	if n := strings.Count(all, "\n#"); n == strings.Count(text, "\n#") {
		t.Fatal("no setting was found in the example")
	}
	if diff := read(all).Changed(plain); len(diff) != 1 || diff[0] != "node" {
		t.Errorf("with all settings %q differ from the defaults, want only node", diff)
	}
}

func TestSplice(t *testing.T) {
	const begin = schemaBegin
	doc := "a\n" + begin + " x -->\nold\n" + end + "\nb\n"
	got, err := splice(doc, begin, "new\n")
	if want := "a\n" + begin + " x -->\n\nnew\n\n" + end + "\nb\n"; err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
	if again, err := splice(got, begin, "new\n"); err != nil || again != got {
		t.Errorf("splice again: %q, %v, want no change", again, err)
	}
	for _, bad := range []string{"", begin, begin + " -->\n", end + "\n" + begin + "\n"} {
		if _, err := splice(bad, begin, "x"); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// TestSettingsPage: every setting has a unit and a reason to change it.
func TestSettingsPage(t *testing.T) {
	known := 0
	settingsFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name == "config" {
			return
		}
		known++
		if units[f.Value.Type()] == "" || settings.When[f.Name] == "" {
			t.Errorf("%s: the unit of type %q or the reason to change it (%q) is missing", f.Name, f.Value.Type(), settings.When[f.Name])
		}
	})
	if known != len(settings.When) {
		t.Errorf("%d settings, %d reasons", known, len(settings.When))
	}
}
