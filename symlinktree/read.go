package symlinktree

import (
	"io/fs"

	"mars/internal/sys/vfs"
	"mars/symlinktree/internal/sorted"
)

// dirEntry is an entry of a directory.
type dirEntry struct {
	name  string
	dir   bool // it is a directory; false also if the file system did not tell its type
	known bool // diskEntry is set
	diskEntry
}

// list reads a directory. If the file layer supports it, the result includes the texts and stamps of links.
func (r *rootDir) list(dir string) ([]dirEntry, error) {
	if links, ok := r.fs.(vfs.LinkReader); ok {
		list, ok, err := links.ReadLinks(r.abs(dir))
		if err != nil {
			return nil, err
		}
		if ok {
			out := make([]dirEntry, 0, len(list))
			for _, l := range list {
				e := dirEntry{name: l.Name, dir: l.Type.IsDir(), known: true}
				if l.Type == fs.ModeSymlink {
					e.diskEntry = diskEntry{kind: link, value: l.Text, stamp: stampOf(l.Mtime)}
				}
				out = append(out, e)
			}
			return out, nil
		}
	}
	list, err := r.fs.ReadDir(r.abs(dir))
	out := make([]dirEntry, 0, len(list))
	for _, de := range list {
		out = append(out, dirEntry{name: de.Name(), dir: de.IsDir()})
	}
	return out, err
}

// scan reads dir and all directories below it. A lazy tree reads those only when they are needed.
func (t *Tree) scan(dir string) (*node, error) {
	list, err := t.disk.list(dir)
	if err != nil {
		return nil, err
	}
	links, subs := make([]Entry, 0, len(list)), []*node{}
	for _, l := range list {
		if checkComponent(l.name) != nil {
			continue
		}
		path := joinPath(dir, l.name)
		if childClass(dir, l.name) != classUnknown {
			sub, err := t.scanSub(path, l)
			if err != nil {
				return nil, err
			}
			if sub != nil {
				subs = append(subs, sub)
			}
			continue
		}
		d := validated(path, l.diskEntry)
		if !l.known {
			if d, err = t.probeLink(path, diskEntry{}); err != nil {
				return nil, err
			}
		}
		switch {
		case d.kind == link && ValidPath(path) == nil:
			links = append(links, Entry{Path: path, Value: d.value, Stamp: d.stamp})
		case d.kind == badLink:
			t.log.Warn("ignoring a link with an unusable text", keyPath, path)
		}
	}
	return &node{path: dir, links: sorted.Of(links), subs: sorted.Of(subs)}, nil
}

// scanSub reads an entry whose name is that of a directory; nil if it is another kind of file.
func (t *Tree) scanSub(path string, l dirEntry) (*node, error) {
	if !l.dir {
		if there, err := t.disk.isDir(path); err != nil || !there {
			return nil, err
		}
	}
	if t.opt.Lazy {
		return t.newDir(path), nil
	}
	sub, err := t.scan(path)
	if notThere(err) {
		return nil, nil
	}
	return sub, err
}

// validated returns d as a badLink if its text is not valid, or if it is a live link with the name of a logfile.
func validated(path string, d diskEntry) diskEntry {
	if d.kind == link && (validValue(d.value) != nil || (d.value != Deleted && isLogName(path))) {
		return diskEntry{kind: badLink}
	}
	return d
}
