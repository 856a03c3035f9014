package cluster

import (
	"io/fs"
	"strings"
	"sync"
	"testing"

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

// marsadm takes a disk for closed while marsd is opening it, and then changes its position. The engine that was opened
// at the old position must not be used.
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
