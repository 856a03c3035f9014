package kernel

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// deadLoops lists loop devices that were removed but may still be in use, by resource. The kernel keeps such a device
// until its last user closes it. A file system that was mounted when marsd ended gets only errors from then on,
// even if the resource has a new device.
type deadLoops struct {
	mu   sync.Mutex
	list map[string][]deadLoop
}

type deadLoop struct {
	name string
	seq  string // its diskseq, which changes when the kernel has freed the device
}

func (d *deadLoops) add(resource string, loop deadLoop) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list[resource] = append(d.list[resource], loop)
}

func (d *deadLoops) remove(resource, name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list[resource] = slices.DeleteFunc(d.list[resource], func(l deadLoop) bool { return l.name == name })
}

func (d *deadLoops) of(resource string) []deadLoop {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.list[resource])
}

// Dead returns a removed block device of the resource that is still in use, and its users; "" if there is none.
func (f *Fuse) Dead(resource string) (path string, users Users) {
	for _, loop := range f.dead.of(resource) {
		if u := f.claims.users([]string{loop.name})[loop.name]; u.Count() > 0 && f.files.Get(loop.name, "diskseq") == loop.seq {
			return f.files.Node(loop.name), u
		}
		f.dead.remove(resource, loop.name)
	}
	return "", Users{}
}

// NoteDead adds a loop device that an earlier marsd has found dead, unless it has another file by now. The kernel tells
// only the last part of the name of that file.
func (f *Fuse) NoteDead(resource, path string) {
	loop := filepath.Base(path)
	file := strings.TrimSuffix(f.files.Get(loop, "loop/backing_file"), deletedSuffix)
	if file == "/"+resource && f.files.Get(loop, "loop/autoclear") == "1" {
		f.dead.add(resource, deadLoop{loop, f.files.Get(loop, "diskseq")})
	}
}
