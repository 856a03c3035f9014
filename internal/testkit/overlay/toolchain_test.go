package overlay_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// TestPatchesFitGo: the standard library of a known release has the lines that the tests change.
func TestPatchesFitGo(t *testing.T) {
	tc := testutil.Toolchain(t)
	if _, err := tc.WriteExact(t.TempDir(), tc.ClockPatches()); err != nil {
		t.Fatal(err)
	}
}

// fakeDownload puts a go command into the path that reports $VERSION, and a GOROOT in the module cache. Its other
// commands print their GOROOT. It returns the user's cache directory.
func fakeDownload(t *testing.T) (cache string) {
	modules, cache := t.TempDir(), t.TempDir()
	bin := filepath.Join(modules, "toolchain", "bin")
	const script = `#!/bin/sh
[ "$1" = env ] || exec echo "$GOROOT"
printf '{"GOVERSION": "%s", "GOROOT": "%s", "GOMODCACHE": "%s"}' "$VERSION" "${0%/bin/go}" "${0%/toolchain/bin/go}"
`
	if err := errors.Join(os.MkdirAll(bin, 0o700), os.WriteFile(bin+"/go", []byte(script), 0o500)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Setenv("XDG_CACHE_HOME", cache)
	return cache
}

func TestKnownReleases(t *testing.T) {
	fakeDownload(t)
	for version, want := range map[string]error{
		"go1.27.0": nil, "go1.27.3-X:nodwarf5": nil, "go1.27.5 (Red Hat 1.27.5-1)": nil,
		"go1.99.1": overlay.ErrUnknownRelease, "go1.270": overlay.ErrUnknownRelease, "devel +abcdef": overlay.ErrUnknownRelease,
	} {
		t.Setenv("VERSION", version)
		if _, err := overlay.FindToolchain(); !errors.Is(err, want) {
			t.Errorf("%s: error %v, want %v", version, err, want)
		}
	}
}

// TestDownloadedToolchain: concurrent callers get one copy outside the module cache, which the command and the patches use.
func TestDownloadedToolchain(t *testing.T) {
	root := filepath.Join(fakeDownload(t), "mars-toolchains", "toolchain")
	t.Setenv("VERSION", "go1.27.3")
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			if _, err := overlay.FindToolchain(); err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
	if files, err := os.ReadDir(filepath.Dir(root)); len(files) != 1 {
		t.Errorf("the cache has %v, %v; want one copy", files, err)
	}
	tc := testutil.Toolchain(t)
	if out, err := exec.Command(tc.Go[0], tc.Go[1:]...).Output(); err != nil || string(out) != root+"\n" {
		t.Errorf("%q has the GOROOT %q, %v; want %s", tc.Go, out, err, root)
	}
	if file := tc.ClockPatches()[0].File; !strings.HasPrefix(file, root) {
		t.Errorf("%s is patched, want a file in %s", file, root)
	}
}
