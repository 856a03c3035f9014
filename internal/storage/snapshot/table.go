package snapshot

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sync"
	"syscall"

	"mars/internal/sys/vfs"
)

// table is the blockMap of format 1: a byte for each region, and a page of entries for each region in use. Scratch
// space has it, because its entries change, and so have the deltas of versions 0.3 and 0.4. No reader may run while
// entries are written.
type table struct{ *blockFile }

// entrySize is the length of an entry in the map. Those of a region fill one block.
const entrySize = blockSize / regionBlocks

// Flags of a region, in the table.
const (
	regionMapped = 1 << 0 // the map can have entries; it is not read otherwise
	regionZero   = 1 << 1 // blocks without an entry are zeroes
)

// longTable is the number of regions from which on load does not read the table.
const longTable = 64 << 10

// load counts what a file of that length uses.
func (f table) load(fsys vfs.FS, length int64) error {
	// A killed process may have left entries that are not durable. Their blocks would not be saved again.
	if err := f.file.Datasync(); err != nil {
		return err
	}
	f.slots.Store(roundUp(length-f.dataStart) / blockSize)
	if f.regions() >= longTable {
		info, err := fsys.Lstat(f.path)
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			f.mapped.Store(min(max(0, stat.Blocks*512/blockSize-f.slots.Load()-1), f.regions()))
		}
		return nil
	}
	all := make([]byte, f.regions())
	err := f.readAt(all, blockSize)
	for _, flags := range all {
		f.mapped.Add(int64(flags & regionMapped))
	}
	return err
}

// stretch reads one page of the table, and at most one of the map.
func (f table) stretch(blocks span) (int64, content, error) {
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	region := blocks.first / regionBlocks
	if region >= f.regions() {
		return blocks.n, absent, nil
	}
	flags := page[:min(blockSize, (blocks.end()-1)/regionBlocks+1-region, f.regions()-region)]
	if err := f.readFlags(flags, region); err != nil {
		return 0, absent, err
	}
	if flags[0]&^regionZero != 0 {
		return stretchInRegion(f, blocks)
	}
	alike := len(flags)
	if !bytes.Equal(flags[1:], flags[:alike-1]) {
		alike = slices.IndexFunc(flags, func(b byte) bool { return b != flags[0] })
	}
	n := min(blocks.n, (region+int64(alike))*regionBlocks-blocks.first)
	if flags[0] == 0 {
		return n, absent, nil
	}
	return n, zeroes, nil
}

// commit sets a flag for each region of zeroes, and writes an entry for each other block.
func (f table) commit(updates []update, readers sync.Locker) error {
	slices.SortFunc(updates, func(a, b update) int { return cmp.Compare(a.first, b.first) })
	var inRegions []update
	for _, u := range updates {
		for u.n > 0 {
			if n := u.inRegion().n; n < regionBlocks || u.slot != slotZero {
				inRegions = append(inRegions, update{u.cut(n), u.entry})
			} else if err := f.markZero(u.cut(min(u.n/regionBlocks, longTable) * regionBlocks)); err != nil {
				return err
			}
		}
	}
	if err := f.prepare(inRegions); err != nil || len(inRegions) == 0 {
		return err
	}
	readers.Lock()
	err := f.writeEntries(inRegions)
	readers.Unlock()
	syncErr := f.file.Datasync()
	return cmp.Or(err, syncErr)
}

// markZero sets regionZero for whole regions.
func (f table) markZero(blocks span) error {
	flags := make([]byte, blocks.n/regionBlocks)
	region := blocks.first / regionBlocks
	if err := f.readFlags(flags, region); err != nil {
		return err
	}
	for i := range flags {
		flags[i] |= regionZero
	}
	return f.writeFlags(flags, region)
}

// readFlags reads the flags of the regions from first on.
func (f table) readFlags(flags []byte, first int64) error {
	if err := f.readAt(flags, blockSize+first); err != nil {
		return err
	}
	if f.sums.correctFlags(flags, first) {
		_, _ = f.file.WriteAt(flags, blockSize+first) // after an error the next read corrects them again
	}
	return nil
}

// writeFlags writes the flags of the regions from first on.
func (f table) writeFlags(flags []byte, first int64) error {
	_, err := f.file.WriteAt(flags, blockSize+first)
	f.sums.noteFlags(flags, first, err)
	return err
}

// flags returns the flags of the region of a block.
func (f table) flags(block int64) (byte, error) {
	var b [1]byte
	if block*blockSize >= f.size {
		return 0, nil
	}
	err := f.readFlags(b[:], block/regionBlocks)
	if err == nil && b[0]&^(regionMapped|regionZero) != 0 {
		err = f.damaged(block)
	}
	return b[0], err
}

// markMapped sets regionMapped for the region of a block.
func (f table) markMapped(block int64) error {
	flags, err := f.flags(block)
	if err != nil || flags&regionMapped != 0 {
		return err
	}
	f.mapped.Add(1)
	return f.writeFlags([]byte{flags | regionMapped}, block/regionBlocks)
}

func (f table) locate(first int64, places []place) error {
	flags, err := f.flags(first)
	if err != nil || flags == 0 {
		return err
	}
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	raw := page[:len(places)*entrySize]
	if flags&regionMapped == 0 {
		clear(raw)
	} else if err := f.readAt(raw, f.mapStart+first*entrySize); err != nil {
		return err
	}
	for i := range places {
		block := first + int64(i)
		e := entry{binary.LittleEndian.Uint32(raw[i*entrySize:]), binary.LittleEndian.Uint32(raw[i*entrySize+4:])}
		switch {
		case places[i].file != nil:
		case e.slot == slotNone && e.sum != 0, e.slot != slotNone && e.slot < slotFirst && e != f.emptyEntry(block, e.slot):
			return f.damaged(block)
		case e.slot != slotNone:
			places[i] = place{f.blockFile, e}
		case flags&regionZero != 0:
			places[i] = place{f.blockFile, f.emptyEntry(block, slotZero)}
		}
	}
	return nil
}

// pages holds buffers of type *[blockSize]byte.
var pages = sync.Pool{New: func() any { return new([blockSize]byte) }}

// prepare makes durable what the entries of updates depend on: their slots, and the flags of their regions. updates are
// in the order of their blocks.
func (f table) prepare(updates []update) error {
	for i, u := range updates {
		if i == 0 || u.first/regionBlocks != updates[i-1].first/regionBlocks {
			if err := f.markMapped(u.first); err != nil {
				return err
			}
		}
	}
	return f.file.Datasync()
}

// writeEntries puts updates of one region each into the map, after prepare. They are durable after the next sync.
func (f table) writeEntries(updates []update) error {
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	for len(updates) > 0 {
		first, n := updates[0].first, 1
		for n < len(updates) && updates[n].first/regionBlocks == first/regionBlocks {
			n++
		}
		raw, off := page[:(updates[n-1].end()-first)*entrySize], f.mapStart+first*entrySize
		if len(raw) > n*entrySize { // other entries can lie between
			if err := f.readAt(raw, off); err != nil {
				return err
			}
		}
		for _, u := range updates[:n] {
			for block := u.first; block < u.end(); block++ {
				f.placeOf(block, u.entry).put(raw[(block-first)*entrySize:])
			}
		}
		if _, err := f.file.WriteAt(raw, off); err != nil {
			return err
		}
		updates = updates[n:]
	}
	return nil
}

// put writes the entry as the map has it.
func (e entry) put(b []byte) {
	binary.LittleEndian.PutUint32(b, e.slot)
	binary.LittleEndian.PutUint32(b[4:], e.sum)
}
