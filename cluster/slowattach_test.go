package cluster

import (
	"io/fs"
	"strings"
	"sync"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

// slowDisk is a file layer that runs a function while a disk is opened for the first time.
type slowDisk struct {
	vfs.FS
	disk      string
	meanwhile func()
}

func (s slowDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if name == s.disk {
		s.meanwhile()
	}
	return s.FS.OpenFile(name, flag, perm)
}

// A command that does not wait for the link disk-closed changes the position of a disk that marsd is opening. The engine
// that was opened at the old position must not be used.
func TestSwitchedOffDuringAttach(t *testing.T) {
	t.Parallel()
	_, b := members(t, "r0")
	b.stop()
	opening, goOn := make(chan struct{}), make(chan struct{})
	b.cfg.FS = slowDisk{b.cfg.FS, b.disk, sync.OnceFunc(func() { close(opening); <-goOn })}
	before := len(b.logs.String())
	b.start()
	<-opening
	was, _ := b.node.tree.Entry(d0 + "todo-b/attach")
	b.put(d0+"todo-b/attach", "0", d0+"syncstatus-b", "0", d0+"todo-b/attach", "1")
	b.await("has read the switch", func() bool {
		e, _ := b.node.tree.Entry(d0 + "todo-b/attach")
		return e.Value == "1" && e.Stamp > was.Stamp
	})
	close(goOn)
	b.awaitLink(d0+"actual-b/is-attached", "1")
	if n := strings.Count(b.logs.String()[before:], "msg=begin node=b resource=r0 action=attach"); n != 2 {
		t.Errorf("the disk was opened %d times, want again with the new links", n)
	}
}

// marsd confirms the switch attach only after it has closed the disk that it was opening, and again for each new stamp.
func TestDetachIsConfirmedAfterAttach(t *testing.T) {
	t.Parallel()
	_, b := members(t, "r0")
	b.stop()
	opening, goOn := make(chan struct{}), make(chan struct{})
	b.cfg.FS = slowDisk{b.cfg.FS, b.disk, sync.OnceFunc(func() { close(opening); <-goOn })}
	b.start()
	<-opening
	attach, closed, primary := schema.Attach.Of("r0", "b"), schema.DiskClosed.Of("r0", "b"), schema.Primary.Of("r0")
	isConfirmed := func() bool { return closed.Is(b.node.tree, attach.Read(b.node.tree).Stamp) }
	touch := func(path, value string) {
		if err := b.node.tree.Touch(path, value); err != nil {
			t.Error(err)
		}
	}
	touch(attach.To(false))
	for range 2 { // the second round begins after the first one has published all its links
		touch(primary.To("a"))
		b.await("has completed a round", func() bool {
			return schema.KnownOrder.Of("r0", "b").Is(b.node.tree, primary.Read(b.node.tree).Stamp)
		})
	}
	if isConfirmed() {
		t.Error("marsd confirms the switch while it opens the disk")
	}
	close(goOn)
	b.await("confirms the switch", isConfirmed)
	touch(attach.To(false))
	b.await("confirms the repeated switch", isConfirmed)
}
