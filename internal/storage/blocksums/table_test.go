package blocksums

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

const (
	indexPath    = "/mars/r/local/checksums-index"
	pagesPath    = "/mars/r/local/checksums"
	replacedPath = "/mars/r/local/replaced-blocks"

	testSize = 5*pageReach + 3*BlockSize + 512
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func position(offset int64) logrecord.Position {
	return logrecord.Position{Log: logrecord.Name{Seq: 1, Host: "a"}, Offset: offset}
}

func testDisk(offset int64) Disk {
	return Disk{Identity: func() string { return "disk" }, At: position(offset), Size: testSize}
}

// open opens a table whose cache has one page.
func open(t testing.TB, fsys vfs.FS, disk Disk) *Table {
	cfg := Config{FS: fsys, Cache: NewCache(0), IndexPath: indexPath, PagesPath: pagesPath, ReplacedPath: replacedPath}
	table := Open(cfg, disk, slog.New(slog.DiscardHandler))
	t.Cleanup(table.Close)
	return table
}

// start returns a new table on a new file system.
func start(t testing.TB, disk Disk) (*crashfs.FS, *Table) {
	fsys := crashfs.New(1)
	must(t, fsys.MkdirAll("/mars"))
	fsys.SyncAll()
	table := open(t, fsys, disk)
	must(t, table.Start())
	return fsys, table
}

// numbered returns a different checksum for each block of the test disk.
func numbered() []Sum {
	sums := make([]Sum, Count(testSize))
	for i := range sums {
		sums[i] = Sum(i + 1)
	}
	return sums
}

// stored returns files that have the checksums of numbered, at the position 1.
func stored(t testing.TB) *crashfs.FS {
	fsys, table := start(t, testDisk(0))
	table.Store(numbered(), 0)
	table.Move(position(0), position(1))
	table.Close()
	return fsys
}

// afterPowerCut returns what is durable.
func afterPowerCut(fsys *crashfs.FS) *crashfs.FS {
	return fsys.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1)))
}

func allSums(table *Table) []Sum {
	sums := make([]Sum, Count(testSize))
	table.Lookup(sums, 0)
	return sums
}

func overwrite(t testing.TB, fsys vfs.FS, path string, p []byte, off int64) {
	f, err := fsys.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt(p, off)
	must(t, errors.Join(err, f.Close()))
}

// changeAtRandom changes some checksums of a table and of its model, and returns the indexes of their blocks.
func changeAtRandom(r *rand.Rand, table *Table, model []Sum) (first, end int) {
	first = r.IntN(len(model))
	longest := []int{3, 300, 3 * pageSums}[r.IntN(3)]
	end = min(first+1+r.IntN(longest), len(model))
	part := model[first:end]
	blocks := rangeOf(int64(first)*BlockSize, part)
	kind := r.IntN(5)
	for i := range part {
		switch {
		case kind == 0:
			part[i] = Unknown
		case kind == 1, kind == 2 && part[i] == Unknown:
			part[i] = Zero
		case kind > 2:
			part[i] = Sum(r.Uint32() | 1)
		}
	}
	switch kind {
	case 0:
		table.Forget(blocks)
	case 1:
		table.StoreZeroes(blocks)
	case 2:
		table.AssumeZeroes(blocks)
	default:
		table.Store(part, blocks.Off)
	}
	return first, end
}

// A power cut at any point keeps each checksum that has not changed since the last published position.
func TestPowerCuts(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	fsys, table := start(t, testDisk(0))
	model := make([]Sum, Count(testSize))
	for cycle := range int64(testutil.ByTier(60, 600, 6000)) {
		var states []*crashfs.FS
		fsys.OnOp(func(cut *crashfs.Cut) {
			states = append(states, cut.Crash(crashfs.Policies[r.IntN(len(crashfs.Policies))], r))
		})
		changed := make([]bool, len(model))
		for range 3 {
			first, end := changeAtRandom(r, table, model)
			copy(changed[first:end], slices.Repeat([]bool{true}, end-first))
		}
		table.Move(position(cycle), position(cycle+1))
		for _, state := range states {
			for i, sum := range allSums(open(t, state, testDisk(cycle))) {
				if !changed[i] && sum != model[i] {
					t.Fatalf("a power cut in cycle %d changes the checksum of block %d from %x to %x", cycle, i, model[i], sum)
				}
			}
		}
		published := open(t, afterPowerCut(fsys), testDisk(cycle+1))
		if !slices.Equal(allSums(table), model) || !slices.Equal(allSums(published), model) {
			t.Fatalf("the checksums differ from the model after cycle %d", cycle)
		}
	}
}

// Writers of neighbouring blocks share pages, which the cache evicts and a sync writes meanwhile.
func TestConcurrentUse(t *testing.T) {
	fsys, table := start(t, testDisk(0))
	want := numbered()
	const writers = 4
	var wg sync.WaitGroup
	for writer := range writers {
		wg.Go(func() {
			for _, i := range rand.New(rand.NewPCG(1, uint64(writer))).Perm(len(want)) {
				if i%writers != writer {
					continue
				}
				table.Store(want[i:i+1], int64(i)*BlockSize)
				if i%50 == 0 {
					_ = table.Sync() // the comparison shows a failure
				}
			}
		})
	}
	wg.Wait()
	must(t, table.Sync())
	if !slices.Equal(allSums(open(t, fsys.KillState(), testDisk(0))), want) {
		t.Error("checksums are lost")
	}
}

func TestOtherDiskHasNoChecksums(t *testing.T) {
	for name, change := range map[string]func(*Disk){
		"identity": func(d *Disk) { d.Identity = func() string { return "other" } },
		"position": func(d *Disk) { d.At = position(2) },
		"distrust": func(d *Disk) { d.Distrust = errors.New("edited") },
	} {
		fsys, disk := stored(t), testDisk(1)
		change(&disk)
		if open(t, fsys, disk).Active() {
			t.Errorf("%s: the checksums count", name)
		}
		if open(t, afterPowerCut(fsys), testDisk(1)).Active() {
			t.Errorf("%s: a power cut brings the checksums back", name)
		}
	}
}

// Another release can grow the device at the same position. That changes the last block, which was short.
func TestGrowthForgetsTheEnd(t *testing.T) {
	want := numbered()
	want[len(want)-1] = Unknown
	larger := testDisk(1)
	larger.Size += pageReach
	if !slices.Equal(allSums(open(t, stored(t), larger)), want) {
		t.Error("wrong checksums after a growth of the closed disk")
	}
	fsys := stored(t)
	open(t, fsys, testDisk(1)).Resize(larger.Size)
	if !slices.Equal(allSums(open(t, afterPowerCut(fsys), larger)), want) {
		t.Error("wrong checksums after a growth of the open disk")
	}
}

// Damage in the files costs the checksums of its sector, and never gives a wrong one.
func TestDamageGivesUnknown(t *testing.T) {
	firstPage := func(fsys *crashfs.FS) []byte {
		pages, err := fsys.ReadFile(pagesPath)
		must(t, err)
		return pages[:pageSize]
	}
	fixed := func(data ...byte) func(*crashfs.FS) []byte {
		return func(*crashfs.FS) []byte { return data }
	}
	all := int(Count(testSize))
	for name, c := range map[string]struct {
		path    string
		data    func(*crashfs.FS) []byte
		off     int64
		unknown int
	}{
		"wrong byte":         {pagesPath, fixed(0xff), 703, sectorSums},
		"zeroed sector":      {pagesPath, fixed(make([]byte, sectorSize)...), pageSize, sectorSums},
		"misplaced page":     {pagesPath, firstPage, pageSize, pageSums},
		"page of older file": {pagesPath, fixed(firstPage(stored(t))...), 0, pageSums},
		"directory":          {indexPath, fixed(0x55), sectorSize, all},
		"label":              {indexPath, fixed(0x7f), 23, all},
	} {
		fsys := stored(t)
		overwrite(t, fsys, c.path, c.data(fsys), c.off)
		unknown := 0
		for i, sum := range allSums(open(t, fsys, testDisk(1))) {
			if sum == Unknown {
				unknown++
			} else if sum != Sum(i+1) {
				t.Fatalf("%s: block %d has the checksum %x", name, i, sum)
			}
		}
		if unknown != c.unknown {
			t.Errorf("%s: %d checksums are unknown, want %d", name, unknown, c.unknown)
		}
	}
}

// Files that have missed a change never count at the new position, even if they cannot be removed.
func TestFailedWrite(t *testing.T) {
	for _, failing := range []crashfs.OpKind{crashfs.OpWrite, crashfs.OpDatasync, crashfs.OpWrite | crashfs.OpRemove} {
		fsys := stored(t)
		table := open(t, fsys, testDisk(1))
		end := fsys.Inject(crashfs.Fault{Ops: failing, Err: syscall.EIO})
		table.Store([]Sum{7}, 0)
		table.Move(position(1), position(2))
		if table.Active() || open(t, fsys.KillState(), testDisk(2)).Active() {
			t.Errorf("%d: the checksums count after a failed write", failing)
		}
		if stays := failing&crashfs.OpRemove != 0; (table.Sync() != nil) != stays {
			t.Errorf("%d: Sync does not tell whether the files remain", failing)
		}
		end()
		must(t, table.Start())
		if !open(t, fsys.KillState(), testDisk(2)).Active() || slices.Max(allSums(table)) != Unknown {
			t.Errorf("%d: the table does not begin again at its present position", failing)
		}
	}
}

// A checksum that is forgotten while its page cannot be read does not come back with the next read.
func TestForgetAfterReadError(t *testing.T) {
	fsys := stored(t)
	table := open(t, fsys, testDisk(1))
	fsys.Inject(crashfs.Fault{Ops: crashfs.OpRead, Path: pagesPath, Count: 1, Err: syscall.EIO})
	table.Forget(extent.Range{Len: BlockSize})
	table.Move(position(1), position(2))
	if sum := allSums(open(t, fsys.KillState(), testDisk(2)))[0]; sum != Unknown {
		t.Errorf("the block has the checksum %x again", sum)
	}
}

func TestCovered(t *testing.T) {
	_, table := start(t, testDisk(0))
	table.Store(numbered(), 0)
	table.AssumeZeroes(table.Slack())
	if _, found := table.NextGap(0); found || table.Covered() != testSize {
		t.Fatalf("%d of %d bytes are covered", table.Covered(), testSize)
	}
	table.Forget(extent.Range{Off: 2*pageReach + 1, Len: 1})
	if gap, _ := table.NextGap(0); gap != (extent.Range{Off: 2 * pageReach, Len: pageReach}) || table.Covered() != testSize-pageReach {
		t.Errorf("the gap is %v, and %d bytes are covered", gap, table.Covered())
	}
}

// Checksums take less than 0.1 % of the disk, and zeroes next to nothing. Memory does not grow with the writes.
func TestSpaceAndMemory(t *testing.T) {
	const size, written = (4 << 20) * pageReach, 4 * maxDirty * pageReach
	disk := testDisk(0)
	disk.Size = size
	fsys, table := start(t, disk)
	table.StoreZeroes(extent.Range{Len: size})
	for off := int64(0); off < written; off += pageReach {
		table.Store([]Sum{7}, off)
		if dirty := len(table.files.Load().dirty); dirty > maxDirty {
			t.Fatalf("%d changed pages are in memory", dirty)
		}
	}
	must(t, table.Sync())
	for path, limit := range map[string]int64{pagesPath: written / 1000, indexPath: 2 << 20} {
		if info, err := fsys.Lstat(path); err != nil || info.Size() > limit {
			t.Errorf("%s is larger than %d bytes: %v", path, limit, err)
		}
	}
}

func TestKeepReplaced(t *testing.T) {
	fsys, table := start(t, testDisk(0))
	must(t, table.KeepReplaced([]byte("first"), BlockSize))
	overwrite(t, fsys, replacedPath, []byte("\n{torn"), maxReplaced)
	must(t, table.KeepReplaced([]byte("second"), 2*BlockSize))
	for path, want := range map[string]string{replacedPath + ".1": "4096 first", replacedPath: "8192 second"} {
		content, err := afterPowerCut(fsys).ReadFile(path)
		must(t, err)
		line, _, _ := bytes.Cut(bytes.TrimSpace(content), []byte("\n"))
		var block replacedBlock
		must(t, json.Unmarshal(line, &block))
		if got := fmt.Sprintf("%d %s", block.Address, block.Data); got != want {
			t.Errorf("%s has %q, want %q", path, got, want)
		}
	}
}

// The files in testdata have the first version of the format. Block 1 has "mars" and zeroes, the rest of the first page
// and the third page have zeroes, and all else is unknown.
func TestVersion1(t *testing.T) {
	fsys := crashfs.New(1)
	must(t, fsys.MkdirAll("/mars"))
	for _, path := range []string{indexPath, pagesPath} {
		content, err := fs.ReadFile(os.DirFS("testdata"), path[len("/mars/r/local/"):])
		must(t, err)
		must(t, vfs.WriteFile(fsys, path, content, true))
	}
	want := make([]Sum, Count(testSize))
	copy(want, zeroPage.sums[:])
	copy(want[2*pageSums:], zeroPage.sums[:])
	want[1] = Of([]byte("mars"))
	if !slices.Equal(allSums(open(t, fsys, testDisk(1))), want) {
		t.Error("the files have other checksums")
	}
}

// FuzzIndex checks that an index file with valid CRCs and any content can be used.
func FuzzIndex(f *testing.F) {
	f.Add([]byte{0xff, 0x1b}, int64(testSize))
	f.Fuzz(func(t *testing.T, states []byte, size int64) {
		l := label{Magic: magic, Version: formatVersion, Size: size, Identity: digestOf("disk")}
		l.Positions[0] = digestOf(position(1).String())
		sector := make([]byte, sectorSize)
		copy(sector, states)
		l.indexSeal().close(sector, firstDirectorySector)
		fsys := stored(t)
		overwrite(t, fsys, indexPath, append(l.encode(), sector...), 0)
		table := open(t, fsys, testDisk(1))
		for _, sum := range allSums(table) {
			if sum != Unknown && sum != Zero {
				t.Fatalf("a page of another file gives the checksum %x", sum)
			}
		}
		if covered := table.Covered(); covered < 0 || covered > testSize {
			t.Fatalf("%d bytes are covered", covered)
		}
	})
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{Mutants: []mutants.Mutant{
		{Name: "the directory precedes its pages", Run: "^TestPowerCuts$",
			In: "blocksums.files.sync", Old: "if f.unsynced {", New: "if f.unsynced && len(sectors) == 0 {"},
		{Name: "a move leaves the checksums in memory", Run: "^TestPowerCuts$",
			In: "blocksums.Table.storeLabel", Old: "f.sync()", New: "error(nil)"},
		{Name: "a sector counts in any place", Run: "^TestDamageGivesUnknown$",
			In: "blocksums.seal.crcOf", Old: "uint32(s)+uint32(number)", New: "uint32(s)"},
		{Name: "a sector counts in any file", Run: "^TestDamageGivesUnknown$",
			In: "blocksums.seal.crcOf", Old: "uint32(s)+uint32(number)", New: "uint32(number)"},
		{Name: "an unreadable page counts as stored", Run: "^TestForgetAfterReadError$",
			In: "blocksums.files.store", Old: "!p.damaged && ", New: ""},
		{Name: "a sector in the page cache is not checked", Run: "^TestLookupInPageCacheRefusesDamage$",
			In: "blocksums.files.copyFromPageCache", Old: "i < end", New: "i < first"},
		{Name: "a failed write is ignored", Run: "^TestFailedWrite$",
			In: "blocksums.Table.change", Old: "t.drop(err)", New: "nil"},
	}})
}
