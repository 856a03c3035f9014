package testutil

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Skip skips the test, and adds it to the file MARS_SKIPS, whose lines make prints.
func Skip(t testing.TB, why string) {
	t.Helper()
	why = strings.ReplaceAll(why, "\n", " ")
	if name := os.Getenv("MARS_SKIPS"); name != "" {
		f, err := os.OpenFile(name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err == nil {
			_, err = fmt.Fprintf(f, "%s: %s\n", t.Name(), why)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Skip(why)
}

// Program returns the path of a program that `make deps` installs. It skips the test if the program is missing.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Skip(t, name+" is not installed")
	}
	return path
}
