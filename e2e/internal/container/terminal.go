//go:build e2e

package container

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
)

// Terminal is a shell that stays open for several commands.
type Terminal struct {
	t    testing.TB
	in   io.WriteCloser
	out  *bufio.Reader
	done string // printed after each command, with its exit status
}

// NewTerminal starts bash. enter is a command prefix, for example to enter namespaces, and may be empty.
func NewTerminal(t testing.TB, env []string, enter ...string) *Terminal {
	t.Helper()
	line := append(enter, "bash", "--norc")
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = env
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = w, w
	if err := realnode.Spawn(cmd); err != nil {
		t.Fatal(err)
	}
	w.Close()
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait()
		r.Close()
	})
	return &Terminal{t, in, bufio.NewReader(r), "end of " + filepath.Base(rig.WorkDir(t))}
}

// Close ends the shell. A shutdown would stop it together with nsenter, which nothing continues.
func (m *Terminal) Close() { m.in.Close() }

// Run runs a command and returns its output and its exit status.
func (m *Terminal) Run(command string) (output string, status int) {
	m.t.Helper()
	if _, err := fmt.Fprintf(m.in, "{ %s\n} </dev/null; echo \"%s: $?\"\n", command, m.done); err != nil {
		m.t.Fatalf("%s: the shell has ended: %v", command, err)
	}
	var text strings.Builder
	for {
		line, err := m.out.ReadString('\n')
		before, code, end := strings.Cut(line, m.done+": ")
		text.WriteString(before)
		if err != nil {
			m.t.Fatalf("%s: the shell has ended: %v\n%s", command, err, text.String())
		}
		if end {
			status, err = strconv.Atoi(strings.TrimSpace(code))
			if err != nil {
				m.t.Fatal(err)
			}
			return text.String(), status
		}
	}
}
