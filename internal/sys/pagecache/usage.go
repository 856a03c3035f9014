package pagecache

// Usage says how much the files of a Budget do without the page cache, in bytes.
type Usage struct {
	Buffers    int64 // see BufferBytes
	DirectLog  int64 // written to logs past the page cache so far
	DirectDisk int64 // the same for disks
}

// UsageOf returns the Usage of a budget. That of a nil Budget is zero.
func UsageOf(b *Budget) Usage {
	if b == nil {
		return Usage{}
	}
	return Usage{Buffers: BufferBytes(b), DirectLog: b.direct[Log].Load(), DirectDisk: b.direct[Disk].Load()}
}

// CountDirect reports that so many bytes were written past the page cache.
func (f *File) CountDirect(bytes int) {
	if f != nil {
		f.budget.direct[f.kind].Add(int64(bytes))
	}
}
