package ops

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/cluster/command/control"
	"mars/internal/format/schema"
)

// stepper runs the next one of its steps after each read of a wait.
type stepper struct {
	control.Observer
	steps []func()
}

func (o *stepper) Wait(*control.Session, string) (func(string), func()) {
	next := func(string) {
		if len(o.steps) > 0 {
			o.steps[0]()
			o.steps = o.steps[1:]
		}
	}
	return next, func() {}
}

// A member that joins during the wait sets its switch attach last. It must not look detached for the rest of the wait.
func TestSyncModeWaitsForJoiningMember(t *testing.T) {
	w, said := withPlaceholder(t, "placement", `{"log":1,"creator":"aaaaaaaa","replicas":[{"host":"b","id":"bbbbbbbb"}]}`)
	w.Timeout = time.Minute
	w.Window = time.Hour
	arrives := func(path, text string) func() {
		return func() {
			file := filepath.Join(w.Tree.Root(), path)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.Symlink(text, file)); err != nil {
				t.Fatal(err)
			}
		}
	}
	err := errors.Join(
		w.Tree.Set(schema.Address.Of("b").Path, "127.0.0.1"),
		w.Tree.Set("actual-b/time", fmt.Sprintf("%d.000000000", time.Now().Unix())),
		w.Tree.Set(schema.Size.Of("r").To(1<<20)),
	)
	if err != nil {
		t.Fatal(err)
	}
	join := &stepper{Observer: said, steps: []func(){
		arrives(schema.Disk.Of("r", "b").To("/p/mars.r.bbbbbbbb")),
		arrives("resource-r/todo-b/sync", "1"),
		arrives(schema.Attach.Of("r", "b").To(true)),
		arrives(schema.DiskSize.Of("r", "b").To(1 << 20)),
		arrives(schema.SyncStatus.Of("r", "b").To(1 << 20)),
	}}
	w.Observer = join
	if err := w.awaitCopies(t.Context()); err != nil || len(join.steps) > 0 {
		t.Errorf("the wait has ended %d steps before the end of the full sync: %v", len(join.steps), err)
	}
}
