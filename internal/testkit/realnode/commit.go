package realnode

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// FindCommit returns the short hash of a revision, if the repository has it.
func FindCommit(repository, revision string) (commit string, ok bool) {
	out, err := exec.Command("git", "-C", repository, "rev-parse", "--verify", "--short=7", revision+"^{commit}").Output()
	return strings.TrimSpace(string(out)), err == nil
}

// BuildCommit returns a directory with marsd and marsadm of a commit. They are built once, into the cache of the user,
// or below fallback if there is none.
func BuildCommit(repository, commit, fallback string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = fallback
	}
	dir := filepath.Join(cache, "mars-released", strings.Join([]string{commit, runtime.Version(), runtime.GOARCH}, "-"))
	if err := buildOnce(dir, func(to string) error { return buildFromHistory(repository, commit, to) }); err != nil {
		return "", fmt.Errorf("build %s: %w", commit, err)
	}
	return dir, nil
}

func buildFromHistory(repository, commit, to string) error {
	src, err := os.MkdirTemp("", "mars-sources-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(src)
	// The flags are those of make build, so that both share the compiled libraries.
	script := `git -C "$0" archive "$1" | tar -x -C "$2"
		CGO_ENABLED=0 go build -C "$2" -trimpath -o "$3/" ./cmd/marsd ./cmd/marsadm
		sync "$3"/*`
	return run("bash", "-o", "pipefail", "-ec", script, repository, commit, src, to)
}

// buildOnce lets build create the directory dir, unless that exists. Other processes wait meanwhile. dir appears only
// when it is complete.
func buildOnce(dir string, build func(to string) error) error {
	lock, err := Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	partial := dir + ".partial"
	if err := errors.Join(os.RemoveAll(partial), os.Mkdir(partial, 0o700)); err != nil {
		return err
	}
	if err := build(partial); err != nil {
		return err
	}
	return os.Rename(partial, dir)
}
