package machine

import (
	"path/filepath"
	"sync"
	"time"

	"mars/cluster/internal/state/elapsed"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

// Ages reads what marsd has noted about the ages of links and records. It reads each file once, when it is needed.
type Ages struct {
	Links func() *elapsed.Links
	file  func(path string) elapsed.File
	node  string
	logs  map[string]*elapsed.Log
}

// NewAges returns the ages of a node below its root. now is the wall clock.
func NewAges(fsys vfs.FS, root, node string, now func() time.Time) *Ages {
	a := &Ages{node: node, logs: make(map[string]*elapsed.Log)}
	a.file = func(path string) elapsed.File {
		return elapsed.File{FS: fsys, Path: filepath.Join(root, path), Now: now}
	}
	a.Links = sync.OnceValue(func() *elapsed.Links { return elapsed.OpenLinks(a.file(schema.LinkAgesFile.Of(node).Path)) })
	return a
}

// OfLink is status.Context.LinkAge.
func (a *Ages) OfLink(stamp, now symlinktree.Stamp) time.Duration { return a.Links().Age(stamp, now) }

// OfRecord is status.Context.LogAge.
func (a *Ages) OfRecord(res string, at logfile.Position) (least, most time.Duration, ok bool) {
	if a.logs[res] == nil {
		a.logs[res] = elapsed.OpenLog(a.file(schema.LogAgesFile.Of(symlinktree.Resource(res), a.node).Path))
	}
	return a.logs[res].Age(at)
}
