package oracle

import (
	"bytes"
	"testing"
)

// TestAbsent: three sectors are written one after the other. An absent sector excuses no other one.
func TestAbsent(t *testing.T) {
	j, err := NewJournal(JournalConfig{Run: 1, Branch: 1, Size: 3 * SectorSize})
	if err != nil {
		t.Fatal(err)
	}
	written := make([]byte, 3*SectorSize)
	for off := int64(0); off < 3*SectorSize; off += SectorSize {
		number, err := j.Submit(KindWrite, off, SectorSize, 0)
		if err != nil {
			t.Fatal(err)
		}
		FillRequest(written[off:][:SectorSize], 1, 1, number)
		if err := j.Complete(number, nil); err != nil {
			t.Fatal(err)
		}
	}
	// w: written, 0: not written, -: absent.
	for sectors, want := range map[string]bool{"w-w": true, "w-0": true, "0-0": true, "--w": true, "w0w": false, "0-w": false} {
		img := bytes.Clone(written)
		for i, c := range sectors {
			switch p := img[i*SectorSize:][:SectorSize]; c {
			case '0':
				clear(p)
			case '-':
				MarkAbsent(p)
			}
		}
		if v, err := j.CheckImage(bytes.NewReader(img), Options{}); err != nil || v.OK() != want {
			t.Errorf("%s: %+v, %v; want a prefix: %v", sectors, v, err, want)
		}
	}
}
