package blockindex

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
)

// nameFormat is the name of a file, with its number.
const nameFormat = "snapshot-%d.index"

// errRearranged: a damaged run was discarded, so the positions of the deltas have changed.
var errRearranged = errors.New("the index has discarded a damaged file")

// Open gives an empty Index its deltas, oldest first, and the files in some directories that fit them. It removes the
// other files, and reads the missing entries in the background.
func (x *Index) Open(dirs []string, deltas []*Delta) {
	x.writing.Lock()
	defer x.writing.Unlock()
	x.deltas = deltas
	byID := make(map[uint64]*Delta, len(deltas))
	for _, p := range deltas {
		byID[p.ID] = p
	}
	var found []*run
	for _, dir := range dirs {
		names, _ := x.cfg.FS.ReadDir(dir) // the directory is missing before the first snapshot
		for _, name := range names {
			var number uint64
			if _, err := fmt.Sscanf(name.Name(), nameFormat, &number); err != nil || name.Name() != fmt.Sprintf(nameFormat, number) {
				continue
			}
			x.lastFile.Store(max(x.lastFile.Load(), number))
			if r := (&run{path: filepath.Join(dir, name.Name())}); r.open(x.cfg.FS, byID) == nil {
				found = append(found, r)
			} else { // usually a crash has left it incomplete
				x.remove(r)
			}
		}
	}
	x.setRuns(found, slices.Clone(deltas))
	x.arrange(slices.Clone(found))
}

// arrange keeps those of some files that cover the lists from their start without a gap or an overlap. The result of a
// merge is larger than each of its parts, and so replaces them. writing is held.
func (x *Index) arrange(files []*run) {
	for _, p := range x.deltas {
		p.indexed = 0
	}
	slices.SortStableFunc(files, func(a, b *run) int { return cmp.Compare(b.liveEntries(), a.liveEntries()) })
	var kept []*run
	for {
		i := slices.IndexFunc(files, (*run).continuesLists)
		if i < 0 {
			break
		}
		for _, w := range files[i].rows {
			if w.live() {
				w.delta.indexed = w.to
			}
		}
		kept = append(kept, files[i])
		files = slices.Delete(files, i, i+1)
	}
	x.setRuns(kept, slices.DeleteFunc(slices.Clone(x.deltas), func(p *Delta) bool { return p.indexed == p.End }))
	if len(x.behind) > 0 && x.ctx.Err() == nil {
		x.background.Go(func() { _ = x.CatchUp(x.ctx, All) }) // the next lookup gets the error
	}
}

// continuesLists reports whether the run begins where the index ends, for each of its deltas.
func (r *run) continuesLists() bool {
	return !r.obsolete() && !slices.ContainsFunc(r.rows, func(w row) bool {
		return w.live() && (w.from != w.delta.indexed || w.to > w.delta.End)
	})
}

// maxDiscards is how many unreadable files an Index builds again in a row. With more, the file system has failed.
const maxDiscards = 16

// discardDamaged drops a run if err says that it cannot be read, and reports whether another attempt can succeed.
// writing is held.
func (x *Index) discardDamaged(err error) bool {
	damage, ok := errors.AsType[*pageError](err)
	if !ok || !slices.Contains(x.runs, damage.run) {
		return ok
	}
	x.discards++
	if x.discards > maxDiscards {
		return false
	}
	x.cfg.Log.Warn("a file of the index of the snapshots is damaged; building it again", "error", err)
	x.arrange(slices.DeleteFunc(slices.Clone(x.runs), func(r *run) bool { return r == damage.run || r.inMemory() }))
	return true
}
