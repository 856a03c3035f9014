package logfile

import (
	"bytes"
	"testing"

	"mars/internal/format/logrecord"
)

// StampAt returns the timestamp of the record at an offset, also if the offset is in the middle of the record.
func TestStampAt(t *testing.T) {
	data, _ := bigLog(t, 300_000)
	log := bytes.NewReader(data)
	recs := mustRead(t, data, ReaderOptions{End: -1})
	for i, rec := range recs {
		for _, off := range []int64{rec.Offset, rec.Offset + 1, rec.End() - 1} {
			if got, ok := StampAt(log, off); !ok || !got.Equal(rec.Stamp) {
				t.Errorf("record %d at %d: StampAt(%d) is %v, %v, want %v", i, rec.Offset, off, got, ok, rec.Stamp)
			}
		}
	}
	if got, ok := StampAt(log, int64(len(data))); !ok || !got.Equal(recs[len(recs)-1].Stamp) {
		t.Errorf("StampAt the end of the log: %v, %v, want the time of the last record", got, ok)
	}
	for name, b := range map[string][]byte{"an empty log": nil, "no log": make([]byte, 100_000), "a piece of a header": data[:logrecord.HeaderSize-1]} {
		if got, ok := StampAt(bytes.NewReader(b), int64(len(b))); ok {
			t.Errorf("%s has the timestamp %v, want none", name, got)
		}
	}
}
