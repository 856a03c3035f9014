package overlay

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// patchedRelease is the release of Go that the patches of the standard library fit.
const patchedRelease = "go1.27"

// ErrUnknownRelease means that the patches of the standard library have not been ported to this release of Go.
var ErrUnknownRelease = errors.New("needs a release of Go whose standard library the tests can patch")

// Toolchain is an installation of Go whose standard library can be patched.
type Toolchain struct {
	// Go is the command line that takes the place of "go" in a build with such patches.
	Go   []string
	root string
}

// FindToolchain returns the toolchain that the go command selects, or ErrUnknownRelease. Go allows no overlay in the module
// cache, so a toolchain that it has downloaded is copied to the user's cache directory once.
func FindToolchain() (Toolchain, error) {
	var env struct{ GOVERSION, GOROOT, GOMODCACHE string }
	out, err := exec.Command("go", "env", "-json", "GOVERSION", "GOROOT", "GOMODCACHE").Output()
	if err == nil {
		err = json.Unmarshal(out, &env)
	}
	if err != nil {
		return Toolchain{}, fmt.Errorf("go env: %w", err)
	}
	number, _, _ := strings.Cut(env.GOVERSION, " ") // vendors append their name
	if version.Lang(number) != patchedRelease {
		return Toolchain{}, fmt.Errorf("%w (%s), not %s", ErrUnknownRelease, patchedRelease, env.GOVERSION)
	}
	tc := Toolchain{Go: []string{"go"}, root: env.GOROOT}
	if below, err := filepath.Rel(env.GOMODCACHE, env.GOROOT); err == nil && filepath.IsLocal(below) {
		if tc.root, err = copyToolchain(env.GOROOT); err != nil {
			return Toolchain{}, fmt.Errorf("copy %s out of the module cache: %w", env.GOVERSION, err)
		}
		tc.Go = []string{"env", "GOTOOLCHAIN=local", "GOROOT=" + tc.root, filepath.Join(tc.root, "bin", "go")}
	}
	return tc, nil
}

// copyToolchain returns a complete copy of a downloaded toolchain. The base name of from has its version and platform.
func copyToolchain(from string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	to := filepath.Join(cache, "mars-toolchains", filepath.Base(from))
	if _, err := os.Stat(to); err == nil {
		return to, nil
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return "", err
	}
	partial, err := os.MkdirTemp(filepath.Dir(to), "partial")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(partial)
	if err := os.CopyFS(partial, os.DirFS(from)); err != nil {
		return "", err
	}
	if err := os.Rename(partial, to); err != nil && !errors.Is(err, os.ErrExist) { // another process can be faster
		return "", err
	}
	return to, nil
}

// source returns the path of a file of the standard library.
func (tc Toolchain) source(name string) string { return filepath.Join(tc.root, "src", name) }
