package extent

import (
	"sync"

	"mars/internal/format/logrecord"
)

// Record returns the bytes of the log that the record of an extent with data takes.
func (x *Extent) Record() Range {
	if x.Kind == Packed {
		return Range{x.Pos, int64(x.total)}
	}
	return Range{x.Pos - int64(x.skip) - logrecord.HeaderSize, int64(x.total)}
}

var recordBuffers = sync.Pool{New: func() any { return new([logrecord.MaxTotal]byte) }}

// Read fills p with the content of an extent of log. It gets the whole record from read, which fills its buffer or
// fails, and returns a *logrecord.CorruptError if that is damaged.
func (x *Extent) Read(p []byte, log logrecord.Name, mode logrecord.Mode, read func(record []byte, off int64) error) error {
	if !x.HasData() {
		clear(p)
		return nil
	}
	buf := recordBuffers.Get().(*[logrecord.MaxTotal]byte)
	defer recordBuffers.Put(buf)
	record := buf[:x.total]
	if err := read(record, x.Record().Off); err != nil {
		return err
	}
	return x.Extract(p, log, mode, record)
}

// Extract fills p with the content of an extent from the bytes of its whole record, with the checks of Read.
func (x *Extent) Extract(p []byte, log logrecord.Name, mode logrecord.Mode, record []byte) error {
	target := x.Off - int64(x.skip)
	if len(record) == int(x.total) && logrecord.IsSealedWrite(record, target) {
		copy(p, record[logrecord.HeaderSize+int(x.skip):])
		return nil
	}
	rec, err := logrecord.DecodeOne(record, logrecord.Position{Log: log, Offset: x.Record().Off}, mode)
	if err != nil {
		return err
	}
	if rec.Code != logrecord.CodeWrite || rec.Pos != target || len(rec.Data) < int(x.skip)+len(p) {
		return &logrecord.CorruptError{Defect: logrecord.Defect{
			Log: log, Offset: rec.Offset, Reason: "another record has replaced it", RepeatedByte: -1,
		}}
	}
	copy(p, rec.Data[x.skip:])
	return nil
}

// ExtractChecked skips the checksum, for a record that has been verified already. It does not change record, and
// reports false unless that is the whole, uncompressed record of the extent.
func (x *Extent) ExtractChecked(p, record []byte) bool {
	if len(record) != int(x.total) || !logrecord.IsPlainWrite(record, x.Off-int64(x.skip)) {
		return false
	}
	copy(p, record[logrecord.HeaderSize+int(x.skip):])
	return true
}
