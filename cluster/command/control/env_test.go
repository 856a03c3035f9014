package control

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/cluster/model/refusal"
)

// TestDefaultRoot: commands that make the default root grow need it to be a file system of its own. Others only need it
// to exist.
func TestDefaultRoot(t *testing.T) {
	env := Env{}.WithDefaults()
	dir := t.TempDir()
	var r *refusal.Error
	if err := checkRoot(env, dir, true, true); !errors.As(err, &r) || !strings.Contains(r.Reason, "mount point") {
		t.Errorf("a plain directory is accepted as default root: %v", err)
	}
	for name, err := range map[string]error{
		"view":         checkRoot(env, dir, true, false),
		"--root":       checkRoot(env, dir, false, true),
		"a real mount": checkRoot(env, "/proc", true, true),
		"/":            checkRoot(env, "/", true, true),
	} {
		if err != nil {
			t.Errorf("%s: the root is refused: %v", name, err)
		}
	}
	file := filepath.Join(dir, "file")
	must(t, os.WriteFile(file, nil, 0o600))
	for _, path := range []string{filepath.Join(dir, "missing"), file} {
		if err := checkRoot(env, path, false, false); err == nil {
			t.Errorf("%s is accepted as a root", path)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
