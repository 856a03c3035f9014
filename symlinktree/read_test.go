package symlinktree

import (
	"fmt"
	"os"
	"testing"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// A tree has the same content whether its links are read together by directory or one by one, also if a directory has
// other entries than links.
func TestReadLinks(t *testing.T) {
	root := t.TempDir()
	tr := open(t, root, Options{})
	set(t, tr, "uuid", "1", "resource-r/a", "1", "resource-r/b", "2", "resource-r/actual-h/time", "3")
	must(t, tr.Delete("resource-r/gone"))
	must(t, os.WriteFile(root+"/resource-r/log-000000001-h", []byte("x"), 0o600))
	must(t, os.Symlink("live", root+"/resource-r/log-000000002-h"))
	must(t, os.Symlink("bad\ntext", root+"/resource-r/bad"))
	must(t, os.Symlink("/etc", root+"/resource-r/todo-h"))
	reader := vfs.OS.(vfs.LinkReader)
	testutil.WaitFor(t, time.Minute, "ReadLinks reads the directory", func() bool {
		_, ok, err := reader.ReadLinks(root + "/resource-r")
		return ok && err == nil
	})
	together, single := open(t, root, Options{Passive: true}), open(t, root, Options{Passive: true, FS: newReadFS(root)})
	if together.RootDigest() != single.RootDigest() {
		t.Errorf("read together: %v\none by one: %v", together.List("resource-r"), single.List("resource-r"))
	}
	// ReadLinks refuses a directory that has just changed, because a link that is being replaced could be read half
	// old, half new.
	n := 0
	testutil.WaitFor(t, time.Minute, "ReadLinks refuses a directory that has just changed", func() bool {
		n++
		must(t, os.Symlink("1", fmt.Sprintf("%s/resource-r/new-%d", root, n)))
		_, ok, err := reader.ReadLinks(root + "/resource-r")
		return !ok && err == nil
	})
}
