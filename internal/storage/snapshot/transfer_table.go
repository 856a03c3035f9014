package snapshot

// A receiver of version 0.4 knows only tableFormat. The sender shows it each delta as such a file with the same slots.

// showTables gives all deltas of an offer tableFormat.
func (o *offer) showTables() {
	o.Version = min(o.Version, windowVersion)
	for i, p := range o.Periods {
		if p.Format == listFormat {
			o.Periods[i].Format = 0
			o.Lengths[fileName(p.ID, oldSuffix)] += newTableFile("", p.ID, p.Size, false).dataStart - blockSize
		}
	}
}

// readAsTable returns ranges of the file of tableFormat that has the blocks of f. Its header is empty.
func readAsTable(f *blockFile, ranges []byteRange) (all []byte, err error) {
	shown := newTableFile("", f.id, f.size, false)
	for _, r := range ranges {
		for off, end := r[0], r[0]+r[1]; off < end && err == nil; {
			var part []byte
			switch {
			case off >= shown.dataStart:
				part, err = f.readRanges([]byteRange{{off - shown.dataStart + f.dataStart, end - off}})
			case off >= shown.mapStart:
				part, err = mapPageOf(f.list, (off-shown.mapStart)/blockSize)
				part = part[off%blockSize:]
			case off >= blockSize:
				part, err = flagsOf(f.list, off-blockSize, min(end, shown.mapStart)-off)
			default:
				part = zeroBlock[off:]
			}
			part = part[:min(int64(len(part)), end-off)]
			all, off = append(all, part...), off+int64(len(part))
		}
	}
	return all, err
}

// mapPageOf returns the page of the map for a region of a block source.
func mapPageOf(l blockSource, region int64) ([]byte, error) {
	page, places := make([]byte, blockSize), make([]place, regionBlocks)
	err := l.locate(region*regionBlocks, places)
	for i, at := range places {
		at.put(page[i*entrySize:])
	}
	return page, err
}

// flagsOf returns the part of the table for n regions of a block source.
func flagsOf(l blockSource, region, n int64) ([]byte, error) {
	flags := make([]byte, n)
	for blocks := (span{region * regionBlocks, n * regionBlocks}); blocks.n > 0; {
		n, has, err := l.stretch(blocks)
		switch i := blocks.first/regionBlocks - region; {
		case err != nil:
			return nil, err
		case has == absent:
			blocks.cut(n)
		case has == zeroes && n >= regionBlocks && blocks.first%regionBlocks == 0:
			for k := range blocks.cut(n-n%regionBlocks).n / regionBlocks {
				flags[i+k] = regionZero
			}
		default:
			flags[i] = regionMapped
			blocks.cut(blocks.inRegion().n)
		}
	}
	return flags, nil
}
