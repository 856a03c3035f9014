//go:build e2e

package power

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The crash disks of an engine, in the order of crashdisk.Entry.Disk.
const (
	logDisk = iota
	dataDisk
)

var engineDisks = []string{logDisk: "log", dataDisk: "data"}

// engineStorage says what lies on the crash disks of an engine.
type engineStorage struct {
	fs     rig.FileSystem
	raw    bool // the disk of the engine is a block device, and no image in fs
	cached bool // an image in fs gets no direct writes
}

// TestEnginePowerCuts: the power fails before each flush of a disk and after each promise, while an engine works from
// memory and writes directly. All sectors have 4,096 bytes.
func TestEnginePowerCuts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	load := newEngineLoad(t)
	for name, storage := range map[string]engineStorage{
		"ext4":   {fs: withLargeSectors(rig.Ext4)},
		"xfs":    {fs: withLargeSectors(rig.XFS)},
		"btrfs":  {fs: withLargeSectors(rig.Btrfs), cached: true},
		"device": {fs: withLargeSectors(rig.Ext4), raw: true},
	} {
		for _, host := range []string{primaryHost, secondaryHost} {
			t.Run(name+"/"+host, func(t *testing.T) {
				rig.NeedBlockLayer(t, storage.fs.Mkfs[0])
				t.Parallel()
				s := &engineSweep{engineStorage: storage, t: t, load: load, dir: rig.WorkDir(t)}
				s.rnd = rand.New(rand.NewPCG(load.Seed, 13))
				s.record(host)
				wantInRounds(t, s.reports, "kept its log in memory", heldLog)
				if !storage.cached {
					wantInRounds(t, s.reports, "written the disk directly", wroteDiskDirectly)
				}
				if host == secondaryHost {
					wantInRounds(t, s.reports, "written the log directly", wroteLogDirectly)
				}
				s.cutEverywhere()
				s.checkMutants()
			})
		}
	}
}

// engineSweep is a recorded run of an engine on crash disks, followed by power cuts.
type engineSweep struct {
	engineStorage
	t    *testing.T
	load *engineLoad
	dir  string
	rnd  *rand.Rand

	files   engineFiles
	history *crashdisk.History
	reports []progress
	indexes []int // for each report, the length of the history with its mark
}

func (s *engineSweep) path(name string) string { return filepath.Join(s.dir, name) }

func (s *engineSweep) hasFileSystem(disk int) bool { return disk == logDisk || !s.raw }

// attach adds the crash disks to rec, and mounts their file systems.
func (s *engineSweep) attach(rec *crashdisk.Recorder) (mounts []*rig.Mount) {
	for disk, name := range engineDisks {
		if s.hasFileSystem(disk) {
			must(s.t, rec.AddDisk(name, fileSystemImage(s.t, s.fs, s.path(name+".img"), s.fs.Size)))
		} else {
			must(s.t, rec.AddDisk(name, bytes.NewReader(make([]byte, engineSize))))
		}
	}
	serveCrashDisks(s.t, rec, s.path("sock"))
	for disk, name := range engineDisks {
		m := rig.FuseFile(s.t, "nbd+unix:///"+name+"?socket="+s.path("sock"), s.path(name), s.path(name+".fuse"))
		attachLoop(m, s.fs, m.File)
		if s.hasFileSystem(disk) {
			mountLoop(m, s.fs)
		}
		mounts = append(mounts, m)
	}
	return mounts
}

// record runs the engine to the end of its load.
func (s *engineSweep) record(host string) {
	rec := crashdisk.New(func() uint64 { return 0 })
	mounts := s.attach(rec)
	s.files = engineFiles{Host: host, LogDir: mounts[logDisk].Dir, Disk: mounts[dataDisk].Loop}
	if !s.raw {
		s.files.Disk = filesIn(s.t, host, mounts[dataDisk].Dir).Disk
	}
	needBatches(s.t, s.files.Disk)
	mark := func() {
		rec.Mark("report")
		s.indexes = append(s.indexes, rec.Len())
	}
	s.reports = engineOrder{s.files, s.load}.run(s.t, func(_ progress, release func()) bool {
		mark()
		release()
		return true
	})
	mark() // for the last report
	s.history = rec.History()
	for _, m := range mounts {
		m.Umount()
	}
}

// progressAt returns the last report before a cut.
func (s *engineSweep) progressAt(index int) progress {
	after, _ := slices.BinarySearch(s.indexes, index+1)
	return s.reports[after-1]
}

// cutEverywhere checks the cuts after the first round.
func (s *engineSweep) cutEverywhere() {
	cuts := 0
	for index := s.indexes[afterRounds(s.reports, 1)]; index < len(s.history.Entries); index++ {
		p := s.progressAt(index)
		for _, policy := range s.policiesAt(index) {
			if err := s.cut(index, policy, p); err != nil {
				s.t.Fatalf("cut at %d of %d, %v, after %+v: %v", index, len(s.history.Entries), policy, p, err)
			}
			cuts++
		}
	}
	s.t.Logf("%d cuts in %d requests", cuts, len(s.history.Entries))
}

// policiesAt returns the cuts that are worthwhile at an index. A new promise must hold without any unflushed write, and
// before a flush most writes can be reordered.
func (s *engineSweep) policiesAt(index int) (list []crashdisk.Policy) {
	before, now := s.progressAt(index-1), s.progressAt(index)
	if now.Durable != before.Durable || now.Zone.Min != before.Zone.Min {
		list = append(list, crashdisk.None)
	}
	if s.history.Entries[index].Kind == crashdisk.Flush {
		policies := crashdisk.Policies()
		for _, i := range s.rnd.Perm(len(policies))[:testutil.ByTier(1, 1, len(policies))] {
			list = append(list, policies[i])
		}
	}
	return list
}

// cut checks the recovery from one power cut against the promises of p.
func (s *engineSweep) cut(index int, policy crashdisk.Policy, p progress) error {
	state := cutterFor(s.history, s.fs).Cut(index, policy, s.rnd)
	files := s.files
	for disk, name := range engineDisks {
		image := s.path(name + ".img")
		must(s.t, os.RemoveAll(image)) // a forked process can still have the lock of the last engine
		must(s.t, state.WriteFile(name, image))
		if s.hasFileSystem(disk) {
			defer loopMount(s.t, s.fs, image, s.path(name)).Umount()
		} else {
			files.Disk = image
		}
	}
	return s.load.checkRecovery(s.t, files, p.Zone, p.Durable)
}

// checkMutants moves each promise of the last round before the flush that it needs.
func (s *engineSweep) checkMutants() {
	last := s.reports[len(s.reports)-1]
	start := s.indexes[afterRounds(s.reports, last.Rounds-1)]

	index := s.nextFlush(logDisk, start)
	early := s.progressAt(index)
	early.Durable = last.Durable
	wantFinding(s.t, "appends count as durable without a sync", s.cut(index, crashdisk.None, early), errLostLog)

	writeback := slices.IndexFunc(s.reports, func(p progress) bool { return p.Zone.End == last.Zone.End })
	index = s.nextFlush(dataDisk, s.indexes[writeback])
	wantFinding(s.t, "batches count as durable without a flush", s.cut(index, crashdisk.None, last), errWrongDisk)
}

// nextFlush returns the index of the first flush of a disk from an index on.
func (s *engineSweep) nextFlush(disk, from int) int {
	isFlush := func(e crashdisk.Entry) bool { return e.Kind == crashdisk.Flush && e.Disk == disk }
	n := slices.IndexFunc(s.history.Entries[from:], isFlush)
	if n < 0 {
		s.t.Fatalf("the %s disk has got no flush after request %d", engineDisks[disk], from)
	}
	return from + n
}
