package blockindex

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
)

const (
	// ratio is how many times more entries a run has than all later ones together. Otherwise they are merged.
	ratio = 8

	// The runs in memory become a file at so many entries or deltas. Open reads that much from the lists.
	memoryEntries = 8 << 10
	memoryDeltas  = 16
	// overflowEntries is how many entries stay in memory while no file can be written.
	overflowEntries = 256 << 10

	// quickMerge is the largest merge for which Extend waits, as a multiple of the limit of the memory.
	quickMerge = 32
	// maxMerges is how many larger ones run in the background. With so many, Extend waits for each further one.
	maxMerges = 4
)

// dueFrom returns the index from which on runs are to be merged; len(runs) if none are. The later runs count as at
// least floor entries. fits says whether a result with so many entries is possible.
func dueFrom(runs []*run, floor int64, fits func(entries int64) bool) int {
	from, later := len(runs), int64(0)
	for i := len(runs) - 1; i >= 0 && !runs[i].merging; i-- {
		n := runs[i].liveEntries()
		small := i < len(runs)-1 && n < ratio*max(later, floor)
		mostlyDropped := int64(runs[i].root)*pageItems > 2*(n+ratio*pageItems)
		later += n
		if (small || mostlyDropped) && fits(later) {
			from = i
		}
	}
	return from
}

// files returns how many runs have a file. writing is held.
func (x *Index) files() int {
	if i := slices.IndexFunc(x.runs, (*run).inMemory); i >= 0 {
		return i
	}
	return len(x.runs)
}

// addToMemory appends a run, and merges the small ones. writing is held.
func (x *Index) addToMemory(r *run) {
	runs, files := append(slices.Clone(x.runs), r), x.files()
	if from := files + dueFrom(runs[files:], pageItems/ratio, func(n int64) bool { return n < x.memoryLimit }); from < len(runs) {
		merged := &run{rows: joinRows(runs[from:])}
		_ = merged.fill(context.Background(), runs[from:]) // only a file can fail
		runs = append(runs[:from:from], merged)
	}
	x.setRuns(runs, x.behind)
}

// limitMemory writes the runs in memory to a file if they are large enough. It fails only if they must not grow any
// more, or with errRearranged. writing is held.
func (x *Index) limitMemory() error {
	files := x.files()
	all := run{rows: joinRows(x.runs[files:])}
	if all.liveEntries() < x.memoryLimit && len(all.rows) < memoryDeltas {
		return nil
	}
	from := dueFrom(x.runs, x.memoryLimit, func(n int64) bool {
		if n <= ratio*x.memoryLimit {
			return true
		}
		inForeground := n <= quickMerge*x.memoryLimit || len(x.merges) == maxMerges
		return inForeground && x.hasRoom(n)
	})
	parts := x.runs[min(from, files):]
	merged, err := x.writeFile(x.ctx, x.dir(), parts)
	switch {
	case err == nil:
		x.replace(parts, merged)
	case x.discardDamaged(err):
		return errRearranged
	case all.liveEntries() >= overflowEntries:
		return fmt.Errorf("write the index of the snapshots: %w", err)
	}
	return nil
}

// dir returns the directory for new files: that of the last delta. writing is held, and a delta exists.
func (x *Index) dir() string { return x.deltas[len(x.deltas)-1].Dir }

func (x *Index) hasRoom(entries int64) bool { return x.cfg.Room(x.dir(), entries*(itemSize+1)) == nil }

// merge is a merge that runs in the background.
type merge struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// CancelMerges frees the space that running merges take, and reports whether there were any.
func (x *Index) CancelMerges() bool {
	x.writing.Lock()
	running := slices.Clone(x.merges)
	x.writing.Unlock()
	for _, m := range running {
		m.cancel()
		<-m.done
	}
	return len(running) > 0
}

// startMerge merges files in the background if that is due. writing is held.
func (x *Index) startMerge() {
	if len(x.merges) == maxMerges || x.ctx.Err() != nil {
		return
	}
	files := x.runs[:x.files()]
	parts := files[dueFrom(files, x.memoryLimit, x.hasRoom):]
	if len(parts) == 0 {
		return
	}
	for _, r := range parts {
		r.merging = true
	}
	ctx, cancel := context.WithCancel(x.ctx)
	m := &merge{cancel, make(chan struct{})}
	dir := x.dir()
	x.merges = append(x.merges, m)
	x.background.Go(func() {
		defer close(m.done)
		defer cancel()
		merged, err := x.writeFile(ctx, dir, parts)
		x.writing.Lock()
		defer x.writing.Unlock()
		for _, r := range parts {
			r.merging = false
		}
		x.merges = slices.DeleteFunc(x.merges, func(other *merge) bool { return other == m })
		if err == nil {
			x.replace(parts, merged)
		} else if ctx.Err() == nil && !x.discardDamaged(err) { // the next new file starts another attempt
			x.cfg.Log.Warn("cannot merge files of the index of the snapshots", "error", err)
		}
	})
}

// replace replaces the parts of a merge by its result, unless one of these has left. writing is held.
func (x *Index) replace(parts []*run, merged *run) {
	i := slices.Index(x.runs, parts[0])
	if end := i + len(parts); i >= 0 && end <= len(x.runs) && slices.Equal(x.runs[i:end], parts) {
		x.setRuns(slices.Replace(slices.Clone(x.runs), i, end, merged), x.behind)
	} else {
		x.remove(merged)
	}
	x.startMerge()
}

// writeFile merges consecutive runs into a new file, durably.
func (x *Index) writeFile(ctx context.Context, dir string, parts []*run) (*run, error) {
	path := filepath.Join(dir, fmt.Sprintf(nameFormat, x.lastFile.Add(1)))
	file, err := x.cfg.FS.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	r := &run{rows: joinRows(parts), path: path, file: file}
	r.salt = crc32.Checksum(r.encodeRows(), castagnoli)
	if err = r.fill(ctx, parts); err == nil {
		fileErr := file.Datasync()
		dirErr := x.cfg.FS.SyncDir(dir)
		err = cmp.Or(fileErr, dirErr)
	}
	if err != nil {
		x.remove(r)
		return nil, err
	}
	return r, nil
}
