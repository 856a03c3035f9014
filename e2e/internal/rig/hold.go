//go:build e2e

package rig

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// Holding is a running `marsadm consistent` or `marsadm rehearse`. Its script has a directory of its own.
type Holding struct {
	t   testing.TB
	Cmd *exec.Cmd
	Dir string
	err bytes.Buffer
}

// Hold runs a script under `marsadm consistent` and returns after the script has written the file begun.
func (n *Node) Hold(script, begun string) *Holding {
	n.T.Helper()
	return n.RunScript("consistent", script, begun)
}

// RunScript is hold for any verb that runs a command.
func (n *Node) RunScript(verb, script, begun string) *Holding {
	n.T.Helper()
	h := &Holding{t: n.T, Dir: n.T.TempDir()}
	h.Cmd = n.Marsadm(context.Background(), verb, "r0", "--", "sh", "-c", script)
	h.Cmd.Dir, h.Cmd.Stderr = h.Dir, &h.err
	if err := realnode.Spawn(h.Cmd); err != nil {
		n.T.Fatal(err)
	}
	testutil.WaitFor(n.T, WaitLimit, "the command runs", func() bool { return h.Read(begun) != "" })
	return h
}

// Read returns the text of a file that the script has written.
func (h *Holding) Read(name string) string {
	p, _ := os.ReadFile(filepath.Join(h.Dir, name))
	return strings.TrimSpace(string(p))
}

// End lets the script continue, and returns the exit code of marsadm and its errors.
func (h *Holding) End() (int, string) {
	h.t.Helper()
	if err := os.WriteFile(filepath.Join(h.Dir, "go"), nil, 0o600); err != nil {
		h.t.Fatal(err)
	}
	h.Cmd.Wait()
	return h.Cmd.ProcessState.ExitCode(), h.err.String()
}
