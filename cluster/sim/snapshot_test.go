package sim

import (
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
	"mars/logfile"
	"mars/symlinktree"
)

// takesSnapshots reports whether the administrator takes snapshots during the faults. Stories, faulty seeds and the seeds
// on which mutants depend keep their runs.
func (s *schedule) takesSnapshots() bool {
	_, story := storyOf(s.seed)
	return !story && s.seed > maxMutantSeeds && !slices.Contains(faulty, s.seed) && s.seed%3 != 0
}

// snapshotDuringFaults takes and deletes snapshots on any node until the faults of the round end.
func (w *world) snapshotDuringFaults() {
	if !w.s.takesSnapshots() {
		return
	}
	r := w.rng(0x736e6170 + uint64(w.began))
	w.launch(func() {
		for w.wait(time.Duration(100+r.IntN(2000)) * time.Millisecond) {
			n, name := w.nodes[r.IntN(len(w.nodes))], fmt.Sprint("s", r.IntN(3))
			if len(n.admin) > 0 || n.doomed.Load() != 0 {
				continue
			}
			if r.IntN(3) == 0 {
				n.marsadm(time.Second, "snapshot-delete", string(res), name)
			} else if code, _ := n.marsadm(time.Second, "snapshot", string(res), name); code == cli.ExitDone {
				w.stat(func(s *stats) { s.snapshots++ })
			}
		}
	})
}

// checkSnapshots is P19: each snapshot of an attached disk is a prefix of a history, and keeps its content or ends for a
// reason. It reads them as a marsd would after a kill at this moment.
func (w *world) checkSnapshots(n *node, t *symlinktree.Snapshot, when string) {
	rep, ok := schema.Replay.Of(res, n.name).Lookup(t)
	if !w.s.takesSnapshots() || !ok || !isOn(n.get(schema.StatusDir.Of(res, n.name).Path+"/is-attached")) || n.diskNotOpened(t) {
		return
	}
	fs := n.files().KillState()
	disk, err := w.readDisks(fs)
	if err != nil {
		return
	}
	store := snapshot.Open(snapshot.Config{FS: fs, StateDir: root + "/" + schema.MemberLocalDir.Of(res, n.name).Path, Log: slog.New(slog.DiscardHandler)})
	defer store.Close()
	if err := store.Attach(diskImage(disk), snapshot.Zone{Log: logfile.Name{Seq: rep.Seq, Host: rep.Origin}, Min: rep.Min, End: rep.End()}); err != nil {
		panic(err)
	}
	for _, info := range store.List() {
		if snapshot.IsInternal(info.Name) {
			continue // of verify
		}
		if info.Ended != "" {
			if !w.mayEnd(info.Ended) {
				w.violation("P19", "%s, %s: snapshot %s has ended without a fault that explains it: %s: %s", n.name, when, info.Name, info.Ended, info.Detail)
			}
			continue
		}
		img := make([]byte, info.Size)
		if err := store.Get(info.Name).ReadAt(img, 0); err != nil {
			w.violation("P19", "%s, %s: snapshot %s cannot be read: %v", n.name, when, info.Name, err)
			continue
		}
		img = withoutHoles(img, diskstate.Layout(t, res, n.name))
		key := n.name + "/" + info.Token
		first, seen := w.snapshots[key]
		switch {
		case seen && (len(img) != len(first) || differWherePresent(img, first) >= 0):
			w.violation("P19", "%s, %s: snapshot %s at %v has changed at %d", n.name, when, info.Name, info.At, differWherePresent(img, first))
		case !seen && !w.isPrefix(img):
			w.violation("P19", "%s, %s: snapshot %s at %v is no prefix of any history", n.name, when, info.Name, info.At)
		}
		w.snapshots[key] = img
	}
}

// isPrefix reports whether the content of a device is a prefix of a history, or whether emergency mode makes that
// unknown. A snapshot of a member that lacks a volume ends before that volume.
func (w *world) isPrefix(img []byte) bool {
	end := int64(len(img))
	if slices.ContainsFunc(w.s.plan().Volumes(), func(v volume.Volume) bool { return v.Start == end }) {
		img = w.padded(img)
		oracle.MarkAbsent(img[end:])
	}
	return slices.ContainsFunc(w.histories(), func(h *writeHistory) bool {
		return h.bypassed.Load() || h.judge(w.padded(img), oracle.OrderOnly).OK()
	})
}

// mayEnd reports whether the schedule has an event that can end snapshots for a cause. Faults of the network, power cuts,
// kills, restarts and handovers end none.
func (w *world) mayEnd(why snapshot.Cause) bool {
	kinds := []kind{full, diskError}
	switch why {
	case snapshot.ByOtherDisk:
		kinds = append(kinds, exchanged, overwritten, restored, primaryRestored, oldTree, addVolume, removeVolume)
	case snapshot.ByFullSync, snapshot.ByEmergency:
		return true // the engine names these causes only when it writes past the log
	}
	return slices.ContainsFunc(w.s.events, func(e event) bool { return slices.Contains(kinds, e.kind) })
}

// diskImage is a disk that does not change.
type diskImage []byte

func (d diskImage) ReadAt(p []byte, off int64) error     { copy(p, d[off:]); return nil }
func (d diskImage) ReadDirect(p []byte, off int64) error { return d.ReadAt(p, off) }
func (diskImage) Extent(off, end int64) (int64, bool)    { return end - off, false }
func (diskImage) Prefetch(int64, int64)                  {}

// snapshotSeeds returns the first seeds that take snapshots.
func snapshotSeeds(n int) (seeds []uint64) {
	for seed := uint64(maxMutantSeeds + 1); len(seeds) < n; seed++ {
		if newSchedule(seed).takesSnapshots() {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

// TestSnapshots plays some seeds with snapshots. In the other tiers TestSim and TestRounds play many more.
func TestSnapshots(t *testing.T) {
	play(t, snapshotSeeds(int(variants(2, 6, 6))))
}

// Negative control: the check finds old data that a node does not store.
func TestSnapshotMutant(t *testing.T) {
	once(t)
	forget := func(_ *node, fs *crashfs.FS) vfs.FS { return forgetfulFS{fs} }
	for _, seed := range snapshotSeeds(10) {
		if run(t, newSchedule(seed), options{wrap: forget}).has("P19") {
			return
		}
	}
	t.Error("no finding although the maps of snapshots are not written")
}

// forgetfulFS drops the writes to the headers of periods, so that no block counts as saved after a restart.
type forgetfulFS struct{ *crashfs.FS }

func (f forgetfulFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	h, err := f.FS.OpenFile(name, flag, perm)
	if err != nil || !strings.HasSuffix(name, ".old") {
		return h, err
	}
	return forgetfulFile{h}, nil
}

type forgetfulFile struct{ vfs.File }

func (f forgetfulFile) WriteAt(p []byte, off int64) (int, error) {
	if off > 0 && off < 512 {
		return len(p), nil
	}
	return f.File.WriteAt(p, off)
}
