//go:build e2e

package rig

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/internal/testkit/overlay"
)

// TestHarnessSeesCrash is a negative control of the harness: waiting for a node fails if its marsd has ended.
func TestHarnessSeesCrash(t *testing.T) {
	t.Parallel()
	probe := &FatalProbe{TB: t}
	c := NewCluster(t, 1)
	a := c.Nodes[0]
	a.Kill()
	a.T = probe
	err := probe.Catch(func() { a.WaitFor("something that never comes", func() bool { return false }) })
	a.T = t
	if !errors.Is(err, ErrFatal) {
		t.Fatal("WaitFor on a node whose marsd was killed did not fail")
	}
}

// TestVariantPatchesFit: the sources still have the lines that the long tests change.
func TestVariantPatchesFit(t *testing.T) {
	patches, err := variantPatches()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := overlay.Write(t.TempDir(), patches); err != nil {
		t.Fatal(err)
	}
}

// TestHeldLogs is the negative control of heldLogs.
func TestHeldLogs(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "log-000000001-here"))
	if err == nil {
		err = os.Remove(f.Name())
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, open := range []bool{true, false} {
		if held := heldLogs(os.Getpid()); slices.Contains(held, f.Name()+" (deleted)") != open {
			t.Errorf("the deleted logfile is open: %v; heldLogs returns %q", open, held)
		}
		f.Close()
	}
}

func TestMain(m *testing.M) { os.Exit(Main(m)) }
