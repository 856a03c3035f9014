package linux

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	if os.Getenv("PROBE") != "" {
		fmt.Println("typed:", TypedByPerson())
		return
	}
	m.Run()
}

// Each case has a pseudo terminal, on which a program starts and a line is typed.
func TestTyped(t *testing.T) {
	testutil.Program(t, "script")
	testutil.Program(t, "bash")
	dir := t.TempDir()
	probe, err := os.Executable()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "job"), []byte("$PROBE\n"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	const shell = "bash --rcfile /dev/null"
	for _, c := range []struct {
		program, line string
		want          bool
	}{
		{shell, "$PROBE", true},
		{shell, "for i in 1; do $PROBE; done", true},
		{shell, "timeout 600 $PROBE", true},
		{"sh", "$PROBE", true},
		{shell, "$PROBE\ntrue", false},
		{"sh", "$PROBE\ntrue", false},
		{"bash --norc -ic 'read; $PROBE; read'", "no\nno", true},
		{shell, "$PROBE & wait", false},
		{shell, "echo $($PROBE)", false},
		{shell, "echo 1 | xargs $PROBE", false},
		{shell, "bash job", false},
		{shell, "bash <job", false},
		{shell, "bash -m job", false},
		{"bash job", "", false},
		{"bash --norc -ic '$PROBE; true'", "", true},
		{"bash -mc '$PROBE; true'", "", false},
		{"$PROBE", "", false},
	} {
		cmd := exec.CommandContext(t.Context(), "script", "-qec", c.program, "/dev/null")
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PROBE="+probe, "HOME="+dir, "SHELL=/bin/sh")
		if c.line != "" {
			cmd.Stdin = strings.NewReader(c.line + "; exit\n")
		}
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), fmt.Sprint("typed: ", c.want)) {
			t.Errorf("%s with the line %q: want %v, got %q, %v", c.program, c.line, c.want, out, err)
		}
	}
}
