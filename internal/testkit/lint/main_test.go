//go:build lint

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// asLinter is the variable of the environment that makes the test binary run main.
const asLinter = "MARS_RUN_LINTER"

func TestMain(m *testing.M) {
	if os.Getenv(asLinter) != "" {
		main()
	}
	os.Exit(m.Run())
}

// wrapper is a package whose function the check printf knows only from the analysis of that package.
const wrapper = `package log

import "fmt"

func Printf(format string, args ...any) { fmt.Printf(format, args...) }
`

// The linter reports a mistake for each group of checks, also in the file of a test, and fails.
func TestMistakesAreFound(t *testing.T) {
	mistakes := map[string]string{
		"printf": `func A() { log.Printf("%d", "text") }`,
		"SA4000": "func B(n int) bool { return n-1 == n-1 }",
		"S1005":  "func C(list []int) {\n\tfor _ = range list {\n\t}\n}",
		"ST1006": "type T int\n\nfunc (self T) D() {}",
		"U1000":  "func unused() {}",

		"hiddenstatement": "func E(n *int, ok bool) {\n\tif *n = 1; ok {\n\t\t*n++\n\t}\n}",
		"hiddenwork":      "func G(run func(func()) error) (n int, err error) {\n\treturn n, run(func() {\n\t\tn++\n\t})\n}",
		"mixedcondition":  "func F(a, b, c bool) bool { return a || b && c }",
	}
	dir, source := t.TempDir(), "package sample\n\nimport \"sample/log\"\n"
	for _, text := range mistakes {
		source += "\n" + text + "\n"
	}
	if err := os.Mkdir(filepath.Join(dir, "log"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"go.mod": "module sample\n\ngo 1.27\n", "sample_test.go": source, "log/log.go": wrapper} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(os.Args[0], "./...")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), asLinter+"=1")
	out, err := cmd.CombinedOutput()
	if err == nil {
		t.Error("the linter has not failed")
	}
	for check := range mistakes {
		if !strings.Contains(string(out), "("+check+")") {
			t.Errorf("no report of %s:\n%s", check, out)
		}
	}
}
