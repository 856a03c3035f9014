package fetch

import (
	"errors"
	"testing"

	"mars/internal/sys/vfs"
	"mars/logfile"
)

// TestOverlap: a fetch continues a copy if the source has the same bytes at its end, wherever the received pieces
// begin.
func TestOverlap(t *testing.T) {
	chain, err := logfile.OpenChain(vfs.OS, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer chain.Close()
	name := logfile.Name{Seq: 2, Host: "a"}
	mine := make([]byte, 10000)
	for i := range mine {
		mine[i] = byte(i / 7)
	}
	if err := chain.AppendRaw(name, 0, mine); err != nil {
		t.Fatal(err)
	}
	j := &overlap{chain: chain, log: name, have: int64(len(mine))}
	for published, want := range map[int64]int64{10000: 10000 - overlapBytes, 12000: 10000 - overlapBytes, 6000: 6000 - overlapBytes, 100: 0} {
		if got := j.startAt(published); got != want {
			t.Errorf("source with %d bytes: begins at %d, want %d", published, got, want)
		}
	}
	source := append(append([]byte{}, mine...), "more"...)
	var got []byte
	for off := j.startAt(j.have); off < int64(len(source)); off += 1000 {
		at, rest, err := j.skipKnown(off, source[off:min(off+1000, int64(len(source)))])
		if err != nil {
			t.Fatal(err)
		}
		if len(rest) > 0 && at != j.have+int64(len(got)) {
			t.Errorf("%d new bytes at %d, want them right after the copy", len(rest), at)
		}
		got = append(got, rest...)
	}
	if string(got) != "more" {
		t.Errorf("the new bytes are %q, want more", got)
	}
	source[8999]++
	if _, _, err := j.skipKnown(8000, source[8000:9000]); err != nil {
		t.Errorf("a source with one damaged byte: %v, want no error", err)
	}
	source[9999]++
	if _, _, err := j.skipKnown(9000, source[9000:]); !errors.Is(err, errOtherLog) {
		t.Errorf("a source with other bytes at the end of the copy: %v, want errOtherLog", err)
	}
}
