package rig

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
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
	if _, err := overlay.Write(t.TempDir(), variantPatches()); err != nil {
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

// TestBuildOnce: the files of a failed build are not used, and only one of several concurrent callers builds.
func TestBuildOnce(t *testing.T) {
	dir, failure := filepath.Join(t.TempDir(), "cache", "programs"), errors.New("no compiler")
	if err := buildOnce(dir, func(to string) error { return errors.Join(os.Mkdir(to+"/half", 0o700), failure) }); !errors.Is(err, failure) {
		t.Fatalf("a failed build returns %v", err)
	}
	var wg sync.WaitGroup
	builds := make(chan string, 8)
	for range cap(builds) {
		wg.Go(func() {
			if err := buildOnce(dir, func(to string) error { builds <- to; return os.Mkdir(to+"/whole", 0o700) }); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if files, _ := os.ReadDir(dir); len(builds) != 1 || len(files) != 1 || files[0].Name() != "whole" {
		t.Errorf("%d builds have left %v, want one build and its file", len(builds), files)
	}
}
