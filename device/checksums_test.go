package device

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"iter"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"mars/device/internal/disk"
	"mars/device/nbd"
	"mars/internal/format/blockquery"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
)

const (
	checksumsPath = logDir + "/local-a/checksums"
	replacedPath  = logDir + "/local-a/replaced-blocks"

	rottenBlock = 8192
	rottenByte  = rottenBlock + 3000
)

// checksumsIn returns the settings of the checksums of a world.
func checksumsIn(fsys vfs.FS) blocksums.Config {
	return blocksums.Config{
		FS: fsys, Cache: blocksums.NewCache(0),
		IndexPath: checksumsPath + "-index", PagesPath: checksumsPath, ReplacedPath: replacedPath,
	}
}

func unpaced(context.Context, int64) error { return nil }

// fillChecksums gives each block a checksum.
func (w *world) fillChecksums() {
	w.t.Helper()
	must(w.t, w.e.FillChecksums(context.Background(), unpaced))
	if got := w.e.Status().Checksums; !got.Kept || got.Covered != w.e.Size() {
		w.t.Fatalf("after the fill: %+v of %d bytes", got, w.e.Size())
	}
}

// newCheckedPair returns a pair whose blocks all have checksums, and its content.
func newCheckedPair(t *testing.T) (*pair, []byte) {
	p := newPair(t)
	p.a.fillChecksums()
	p.b.fillChecksums()
	p.settle(write(rottenBlock, 1, 4096))
	return p, p.a.content()
}

// onEachCheckedMember runs a test for the primary and for the replica of a pair with checksums.
func onEachCheckedMember(t *testing.T, test func(t *testing.T, p *pair, w *world, want []byte)) {
	for i, role := range []string{"primary", "secondary"} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, want := newCheckedPair(t)
				test(t, p, []*world{p.a, p.b}[i], want)
			})
		})
	}
}

// wantCounts checks how many blocks were healed, and how many checksums were corrected.
func (w *world) wantCounts(healed, corrected int64) {
	w.t.Helper()
	if c := w.e.Counters(); c.HealedBlocks != healed || c.CorrectedChecksums != corrected {
		w.t.Fatalf("%d blocks were healed and %d checksums corrected, want %d and %d", c.HealedBlocks, c.CorrectedChecksums, healed, corrected)
	}
}

// wantDetection checks that a single copy notices a flipped bit. It flips the bit back.
func (w *world) wantDetection(off int64) {
	w.t.Helper()
	w.flip(off)
	wantErr(w.t, w.e.ReadOwn(make([]byte, 1), off), syscall.EIO, "does not match its checksum")
	w.flip(off)
}

func TestFlippedBitForEachReader(t *testing.T) {
	onEachCheckedMember(t, func(t *testing.T, p *pair, w *world, want []byte) {
		p.keepSnapshots(w)
		snap := w.takeSnapshot("s")
		readers := map[string]func(p []byte, off int64) error{
			"engine":   w.e.ReadAt,
			"snapshot": snap.ReadAt,
			"scrub": func(p []byte, off int64) error {
				return w.disk.ForSnapshots(&w.e.readRepairer).(interface{ ReadDirect([]byte, int64) error }).ReadDirect(p, off)
			},
		}
		if w == p.a {
			readers["client"] = w.e.Backend().ReadAt
			readers["resync"] = func(p []byte, off int64) error {
				_, err := w.e.ReadStable(t.Context(), p, off)
				return err
			}
		}
		var healed int64
		for name, read := range readers {
			for _, r := range []extent.Range{{Len: pairSize}, {Off: rottenBlock, Len: 512}, {Off: rottenByte - 1, Len: 9000}} {
				w.flip(rottenByte)
				got := snapshot.AlignedBuffer(int(r.Len))
				if err := errors.Join(read(got, r.Off), diff(got, want[r.Off:r.End()])); err != nil {
					t.Fatalf("%s reads %v: %v", name, r, err)
				}
				healed++
				w.wantCounts(healed, 0)
				w.wantRepaired(want)
			}
		}
	})
}

// Healing is durable, and keeps what it replaces. Only a disk that needs much of it counts as failing.
func TestHealingIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		p.a.flip(rottenByte)
		wrong := base64.StdEncoding.EncodeToString(p.a.diskContent()[rottenBlock:][:4096])
		p.wantRead(want)
		after := p.a.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1)))
		content, diskErr := after.ReadFile(diskPath)
		kept, keptErr := after.ReadFile(replacedPath)
		must(t, errors.Join(diskErr, keptErr, diff(content, want)))
		if !bytes.Contains(kept, []byte(wrong)) || p.a.e.Status().LastFault != nil {
			t.Fatalf("the file of replaced blocks has %d bytes, and the fault is %v", len(kept), p.a.e.Status().LastFault)
		}
		for off := int64(0); off < pairSize; off += 4096 {
			p.a.flip(off)
		}
		p.wantRead(want)
		if p.a.e.Status().LastFault == nil {
			t.Error("a disk with 33 corrupt blocks has no fault")
		}
	})
}

// Without a member that can tell, only the corrupt block gives errors, until one can or the block is written.
func TestNoMemberCanTell(t *testing.T) {
	for name, spoil := range map[string]func(*pair){
		"away":            func(p *pair) { p.apart.Store(true) },
		"corrupt as well": func(p *pair) { p.b.flip(rottenByte + 1) },
		"wrong and unchecked": func(p *pair) {
			must(p.b.t, p.b.e.DropChecksums("test"))
			p.b.flip(rottenByte + 1)
		},
		"equally wrong and unchecked": func(p *pair) {
			must(p.b.t, p.b.e.DropChecksums("test"))
			p.b.flip(rottenByte)
		},
		"wrong since before its checksum": func(p *pair) {
			must(p.b.t, p.b.e.DropChecksums("test"))
			p.b.flip(rottenByte + 1)
			p.b.fillChecksums()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, want := newCheckedPair(t)
				p.a.flip(rottenByte)
				spoil(p)
				for range 2 { // the second read finds the block recorded as lost
					_, err := p.read(rottenBlock, 512)
					wantErr(t, err, syscall.EIO, "does not match its checksum")
				}
				p.wantRead(want[:rottenBlock])
				p.apart.Store(false)
				if name != "away" {
					p.a.put(want, rottenBlock, 2, 4096)
					p.settle()
				}
				p.wantRead(want)
				p.a.wantRepaired(want)
			})
		})
	}
}

// The checksum proves an answer, so a member needs neither the position of this disk nor checksums of its own.
func TestHealingFromOtherPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		must(t, p.b.e.DropChecksums("test"))
		p.a.put(want, rottenBlock+100, 2, 100)
		must(t, p.a.e.WriteBack(t.Context()))
		p.a.flip(rottenByte)
		p.wantRead(want)
		p.a.wantCounts(1, 0)

		p.b.fillChecksums()
		old := p.b.content()
		p.b.flip(rottenByte)
		must(t, diff(p.b.content(), old))
		p.b.wantCounts(1, 0)
	})
}

// A member that has overwritten the corrupt part of a block cannot match the checksum, but still has the rest.
func TestRestOfOverwrittenBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		resume := p.a.pauseWriteback()
		p.a.put(want, rottenByte, 2, 100)
		p.follow()
		p.a.flip(rottenByte)
		p.a.flip(rottenBlock)
		p.wantRead(want)
		resume()
		p.settle()
		p.wantRead(want)
		synctest.Wait()
		p.a.wantRepaired(want)
	})
}

// loseChecksumWrites makes the storage of a member forget the writes of checksums that f causes.
func (p *pair) loseChecksumWrites(w *world, f func()) {
	old, err := w.fs.ReadFile(checksumsPath)
	must(w.t, err)
	f()
	file, err := w.fs.OpenFile(checksumsPath, os.O_RDWR, 0)
	must(w.t, err)
	_, err = file.WriteAt(old, 0)
	must(w.t, errors.Join(err, file.Close()))
	p.restart(w)
}

func TestWrongChecksumIsCorrected(t *testing.T) {
	onEachCheckedMember(t, func(t *testing.T, p *pair, w *world, want []byte) {
		p.loseChecksumWrites(w, func() {
			p.a.put(want, rottenBlock, 2, 4096)
			p.settle()
		})
		p.apart.Store(true)
		wantErr(t, w.e.ReadAt(make([]byte, 1), rottenBlock), syscall.EIO, "does not match its checksum")
		p.apart.Store(false)
		must(t, diff(w.content(), want))
		w.wantCounts(0, 1)
		w.wantRepaired(want)
		w.wantDetection(rottenByte)
	})
}

// A write to a part of a corrupt block does not give the rest a new checksum.
func TestPartialWriteToCorruptBlock(t *testing.T) {
	onEachCheckedMember(t, func(t *testing.T, p *pair, w *world, want []byte) {
		w.flip(rottenByte)
		p.a.put(want, rottenBlock+1, 2, 100)
		p.settle()
		w.wantCounts(1, 0)
		w.wantRepaired(want)

		w.flip(rottenByte)
		p.apart.Store(true)
		p.a.put(want, rottenBlock, 3, 512)
		p.settle()
		w.wantMissing(extent.Between(rottenBlock+512, rottenBlock+4096))
		p.apart.Store(false)
		must(t, w.e.RepairBadBlocks(t.Context()))
		w.wantRepaired(want)
	})
}

// A block that goes bad after the check of its cycle is noticed by the write itself.
func TestCorruptionDuringCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		flipOnce := sync.OnceFunc(func() { p.a.flip(rottenByte) })
		p.a.hook = func(disk.Cause, iter.Seq2[int64, int64]) error {
			flipOnce()
			return nil
		}
		p.restart(p.a)
		p.a.put(want, rottenBlock+1, 2, 100)
		p.settle()
		p.a.wantCounts(1, 0)
		p.a.wantRepaired(want)
	})
}

// A bad sector gets only content that fits the checksum of its block.
func TestBadSectorIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		must(t, p.b.e.DropChecksums("test"))
		p.b.flip(rottenByte)
		p.a.medium.spoil(diskPath, rottenByte)
		_, err := p.read(rottenBlock, 4096)
		wantErr(t, err, syscall.EIO, "")
		p.b.flip(rottenByte)
		p.wantRead(want)
		synctest.Wait()
		p.a.wantRepaired(want)
	})
}

// A wrong answer of the disk that does not come again needs no replica.
func TestReadIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		p.a.flip(rottenByte)
		p.a.fs.Inject(crashfs.Fault{Ops: crashfs.OpRead, Path: diskPath, After: 1, Count: 1, Delay: func(crashfs.Op) {
			p.a.flip(rottenByte)
		}})
		p.apart.Store(true)
		p.wantRead(want)
		p.a.wantCounts(0, 0)
	})
}

// A healing that is under way does not undo a write.
func TestHealingOverwrittenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		p.a.flip(rottenByte)
		p.onTheWay = func(*blockquery.Answer) {
			p.a.put(want, rottenBlock, 2, 4096)
			must(t, p.a.e.WriteBack(t.Context()))
		}
		_, err := p.read(rottenBlock, 4096)
		must(t, err)
		p.a.wantRepaired(want)
		p.wantRead(want)
	})
}

// Each of these events can leave the disk with other content than its checksums describe. None gives an error, and the
// next fill restores the protection.
func TestNoFalseAlarm(t *testing.T) {
	const size = 64<<10 + 512
	for name, event := range map[string]func(w *world, want []byte) (*world, []byte){
		"release without checksums": func(w *world, want []byte) (*world, []byte) {
			w.close()
			w.tune = func(c *EngineConfig) { c.Checksums = blocksums.Config{} }
			w.open()
			w.primary()
			w.put(want, rottenBlock, 2, 4096)
			w.close()
			w.tune = nil
			w.open()
			return w, want
		},
		"power cut in emergency mode": func(w *world, want []byte) (*world, []byte) {
			w.direct()
			w.put(want, rottenBlock, 2, 4096)
			must(w.t, w.flush())
			wantErr(w.t, w.e.FillChecksums(context.Background(), unpaced), ErrDirect, "")
			return w.afterPowerCut(), want
		},
		"accepted edit": func(w *world, want []byte) (*world, []byte) {
			w.close()
			w.flip(rottenByte)
			want[rottenByte] ^= 1
			w.tune = func(c *EngineConfig) { c.Empty.Replaced = true }
			w.open()
			return w, want
		},
		"interrupted resync": func(w *world, want []byte) (*world, []byte) {
			w.close()
			w.flip(rottenByte)
			want[rottenByte] ^= 1
			w.tune = func(c *EngineConfig) { c.Empty.Unlogged = true }
			w.open()
			return w, want
		},
		"growth": func(w *world, want []byte) (*world, []byte) {
			w.size = 2 * size
			must(w.t, w.e.Resize(w.size))
			return w, w.diskContent()
		},
		"failed flush": func(w *world, want []byte) (*world, []byte) {
			old := bytes.Clone(want)
			w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Count: 1, Err: syscall.EIO, Delay: func(crashfs.Op) {
				w.rewriteDisk(old) // the kernel drops the pages that it could not write
			}})
			w.put(want, rottenBlock+1, 2, 100)
			must(w.t, w.e.WriteBack(context.Background()))
			return w, want
		},
		"no space for checksums": func(w *world, want []byte) (*world, []byte) {
			end := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "checksums*", Err: syscall.ENOSPC})
			defer end()
			w.put(want, rottenBlock, 2, 4096)
			must(w.t, w.e.WriteBack(context.Background()))
			if status := w.e.Status(); status.Checksums.Kept || status.Counters.FailedCycles > 0 {
				w.t.Errorf("%+v after %d failed cycles", status.Checksums, status.Counters.FailedCycles)
			}
			return w.afterPowerCut(), want
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				base := make([]byte, 2*size)
				fill(rand.New(rand.NewPCG(1, 1)), base)
				w := newWorld(t, 1, 2*size, base, nil)
				if name == "growth" {
					w.close()
					w.size = size
					w.open()
				}
				w.primary()
				w.fillChecksums()
				w, want := event(w, base)
				must(t, diff(w.content(), want))
				w.fillChecksums()
				w.wantDetection(rottenByte)
				w.wantDetection(w.size - 1)
			})
		})
	}
}

// A TRIM ends the errors of a corrupt block, although the map of empty ranges has counted it as empty.
func TestTrimOfCorruptEmptyBlock(t *testing.T) {
	w := newWorld(t, 1, trimmedSize, nil, nil)
	w.primary()
	w.writeBack(nbd.Op{Kind: nbd.OpTrim, Len: trimmedSize})
	w.foreignWrite(unprobed)
	wantErr(t, w.e.ReadAt(make([]byte, 1), unprobed), syscall.EIO, "does not match its checksum")
	w.writeBack(nbd.Op{Kind: nbd.OpTrim, Len: trimmedSize})
	must(t, diff(w.content(), make([]byte, trimmedSize)))
}

// The fill reads each block with data once, and no empty range. Zeroes are protected like all other content.
func TestFillReadsOnlyData(t *testing.T) {
	const size, data = 1 << 40, 3 << 20
	cfg := checksumsOnHost(t, 1<<20)
	e, path := fileEngine(t, size, func(c *EngineConfig) { c.Checksums = cfg })
	image, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer image.Close()
	_, err = image.WriteAt(bytes.Repeat([]byte{1}, data), size/2)
	must(t, err)
	for _, limit := range []int64{data + 1<<20, 0} {
		var read int64
		must(t, e.FillChecksums(t.Context(), func(_ context.Context, bytes int64) error {
			read += bytes
			return nil
		}))
		if covered := e.Status().Checksums.Covered; covered != size || read > limit {
			t.Fatalf("%d bytes are covered after reading %d", covered, read)
		}
	}
	must(t, e.Submit(ops(nbd.Op{Kind: nbd.OpTrim, Off: size / 2, Len: 1 << 20})))
	must(t, e.WriteBack(t.Context()))
	for _, off := range []int64{size / 4, size / 2, size/2 + 2<<20} {
		must(t, e.ReadAt(make([]byte, 1), off))
		_, err = image.WriteAt([]byte{2}, off)
		must(t, err)
		wantErr(t, e.ReadAt(make([]byte, 1), off), syscall.EIO, "does not match its checksum")
	}
}

// A write that an image has lost leaves a hole. A resync, a snapshot or a backup must not skip that as zeroes.
func TestHoleWithChecksumCountsAsData(t *testing.T) {
	const size = 16 << 20
	cfg := checksumsOnHost(t, 1<<20)
	e, path := fileEngine(t, size, func(c *EngineConfig) { c.Checksums = cfg })
	must(t, e.Submit(ops(write(rottenBlock, 1, 4096))))
	must(t, e.WriteBack(t.Context()))
	must(t, errors.Join(os.Truncate(path, 0), os.Truncate(path, size)))
	for off, want := range map[int64]int64{0: rottenBlock, rottenBlock + 1: 0, rottenBlock + 4096: size - rottenBlock - 4096} {
		zeroes, _, err := e.ZerosStable(t.Context(), off, size-off)
		if err != nil || zeroes != want {
			t.Errorf("%d bytes from %d on count as zeroes, want %d: %v", zeroes, off, want, err)
		}
	}
}

// checksumsOnHost returns the settings of checksums in real files, with a cache of some bytes.
func checksumsOnHost(t testing.TB, cache int64) blocksums.Config {
	path := t.TempDir() + "/checksums"
	return blocksums.Config{FS: vfs.OS, Cache: blocksums.NewCache(cache), IndexPath: path + "-index", PagesPath: path}
}

// checksumMutants are the negative control of the tests of checksums.
var checksumMutants = mutants.Group{
	Mutants: []mutants.Mutant{
		{Name: "a cached read is not checked", Run: "^TestClientsGetNoCorruptBlock$",
			In: "disk.checksums.Matches", Old: "sum.Contradicts(blockOf(p, i))", New: "i < 0 && sum == 0"},
		{Name: "a client gets what any replica has", Run: "^TestNoMemberCanTell$",
			In: "readrepair.Reader.read", Old: "disk.IsMismatch(own) && r.canHelp(own)", New: "false"},
		{Name: "an unchecked copy overrules a checksum", Run: "^TestNoMemberCanTell$",
			In: "readrepair.healing.use", Old: "a.Checked && h.confirmsDisk", New: "h.confirmsDisk"},
		{Name: "a partial write covers corruption", Run: "^TestCorruptionDuringCycle$",
			In: "disk.checksums.sumAfterWrite", Old: "err == nil && sum.Contradicts(content)", New: "false"},
		{Name: "a cycle begins with a corrupt block", Run: "^TestPowerCutKeepsCorruptionKnown$",
			In: "writeback.Writeback.writeMemtable", Old: "w.checkCutBlocks(l)", New: "error(nil)"},
		{Name: "a bad sector gets any content", Run: "^TestBadSectorIsChecked$",
			In: "disk.Disk.Contradiction", Old: "sum.Contradicts(p)", New: "false"},
		{Name: "a replica answers for a bad sector unchecked", Run: "^TestBadSectorIsChecked$",
			In: "readrepair.Reader.readPart", Old: "r.checkPresent(p, part)", New: "nil"},
		{Name: "a healing overwrites a newer write", Run: "^TestHealingOverwrittenMeanwhile$",
			In: "disk.Disk.Heal", Old: "!c.stillHas(m)", New: "false"},
		{Name: "the checksums of a failed flush stay", Run: "^TestNoFalseAlarm$",
			In: "writeback.Writeback.forgetUnflushed", Old: "epoch != w.flushEpoch", New: "false"},
		{Name: "emergency mode keeps the checksums", Run: "^TestNoFalseAlarm$",
			In: "disk.Writer.BeginBypass", Old: "w.dev.DropChecksums(report.ErrDirect)", New: "error(nil)"},
		{Name: "the checksums of a dirty zone count", Run: "^TestChecksumsAfterPowerCuts$",
			In: "disk.Writer.NoteRecord", Old: "c.forget(written)", New: ""},
		{Name: "a mismatch counts before the zone is known", Run: "^TestChecksumsAfterPowerCuts$",
			In: "disk.checksums.sumOf", Old: "c.awaitsZone.Load() || ", New: ""},
		{Name: "a write gets no checksum", Run: "^TestSilentFaults$",
			In: "disk.checksums.followBatch", Old: "if r.Written {", New: "if false {"},
		{Name: "a hole is not checked", Run: "^TestHoleWithChecksumCountsAsData$",
			In: "disk.checksums.confirmZeroes", Old: "c.table.MayBeZero(r)", New: "r.Len"},
		{Name: "a cold read is not checked", Run: "^TestColdReadsAreChecked$",
			In: "disk.checksums.Matches", Old: "sum.Contradicts(blockOf(p, i))", New: "i < 0 && sum == 1"},
		{Name: "a read in place is not checked", Run: "^TestClientsGetNoCorruptBlock$",
			In: "disk.Disk.Locate", Old: "place.Checker, place.Address = c, span.Off", New: ""},
	},
}
