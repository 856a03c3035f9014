package schematest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestUnknown(t *testing.T) {
	root := t.TempDir()
	for _, d := range []string{"ips", "resource-r/todo-a", "other/dir"} {
		if err := os.MkdirAll(filepath.Join(root, d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for path, v := range map[string]string{"uuid": "a_1", "ips/ip-a": "1", "resource-r/todo-a/attach": "1", "resource-r/todo-a/typo": "1", "other/x": "1",
		"other/dir/y": "1", ".tmp.1-1.x": "1", "resource-r/defaults-a": ".deleted", "resource-r/defaults-b": "x", "resource-r/gone": ".deleted"} {
		if err := os.Symlink(v, filepath.Join(root, path)); err != nil {
			t.Fatal(err)
		}
	}
	got, err := unknown(root)
	want := []string{"other/", "resource-r/defaults-b", "resource-r/gone", "resource-r/todo-a/typo"}
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}
