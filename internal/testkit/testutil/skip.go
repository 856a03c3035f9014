package testutil

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The beginnings of the messages of Skip and RunBy. The make targets fail on a skipped test unless its message begins
// with one of these or is a Tier.SkipReason, because such a test may run nowhere.
const (
	SkipLacks = "not on this machine: "
	SkipRunBy = "runs as a part of "
)

// RequireVariable names the variable that makes a missing program an error. The make targets set it, because they
// install the programs.
const RequireVariable = "MARS_REQUIRE"

// Skip skips a test for which the machine lacks something, such as root or a feature of the kernel. The make targets
// list such tests.
func Skip(t testing.TB, why string) {
	t.Helper()
	why = SkipLacks + strings.ReplaceAll(why, "\n", " ")
	if !testing.Verbose() {
		tellTerminal("skipped " + t.Name() + ", " + why)
	}
	t.Skip(why)
}

// tellTerminal prints a line on the terminal, if there is one. Without -v, go test drops the output of tests that pass.
func tellTerminal(line string) {
	if terminal, err := os.OpenFile("/dev/tty", os.O_WRONLY, 0); err == nil {
		fmt.Fprintln(terminal, line)
		terminal.Close()
	}
}

// RunBy skips a test that another test builds and starts in a special way. caller has the form DIRECTORY:TEST.
func RunBy(t testing.TB, caller string) {
	t.Helper()
	t.Skip(SkipRunBy + caller)
}

// Missing ends a test that needs a program which `make deps` installs. The test fails in the make targets, and is
// skipped otherwise.
func Missing(t testing.TB, program string) {
	t.Helper()
	if os.Getenv(RequireVariable) != "" {
		t.Fatalf("%s is not installed", program)
	}
	Skip(t, program+" is not installed")
}

// Program returns the path of a program that `make deps` installs, and calls Missing if there is none.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name)
	}
	return path
}
