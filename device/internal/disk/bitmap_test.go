package disk

import (
	"math/rand/v2"
	"testing"
)

// TestDirtyBitmap compares a DirtyBitmap with a model that has one entry for each byte of the device.
func TestDirtyBitmap(t *testing.T) {
	const granule = 512 // the model has an entry for each byte
	r := rand.New(rand.NewPCG(7, 7))
	for range 200 {
		size := 1 + r.Int64N(40*granule)
		m, model := NewDirtyBitmap(size, granule), make([]bool, size)
		for range r.IntN(8) {
			off, n := r.Int64N(size+granule), r.Int64N(3*granule)
			m.Add(off, n)
			for g := off / granule; n > 0 && g <= (off+n-1)/granule && off < size; g++ {
				for i := g * granule; i < min((g+1)*granule, size); i++ {
					model[i] = true
				}
			}
		}
		back, err := DecodeDirtyBitmap(size, granule, m.Encode())
		must(t, err)
		var want int64
		for _, b := range model {
			if b {
				want++
			}
		}
		if back.Bytes() != want || int64(len(m.Encode())) != DirtyBitmapLen(size, granule) {
			t.Fatalf("size %d: %d bytes are marked, want %d", size, back.Bytes(), want)
		}
		for range 50 {
			off := r.Int64N(size)
			end := off + 1 + r.Int64N(size-off)
			first := off
			for first < end && !model[first] {
				first++
			}
			unmarked := off
			for unmarked < end && model[unmarked] {
				unmarked++
			}
			if got := back.NextMarked(off, end); got != first {
				t.Fatalf("next(%d, %d) of %d = %d, want %d", off, end, size, got, first)
			}
			if got := back.NextUnmarked(off, end); got != unmarked {
				t.Fatalf("unmarked(%d, %d) of %d = %d, want %d", off, end, size, got, unmarked)
			}
		}
	}
	if _, err := DecodeDirtyBitmap(1<<20, 0, make([]byte, 3)); err == nil {
		t.Error("a bitmap of the wrong length was decoded without an error")
	}
	if n := DirtyBitmapLen(1<<50, 0); n > 4<<20 {
		t.Errorf("the bitmap of 1 PiB has %d bytes, want at most 4 MiB", n)
	}
	if m := NewDirtyBitmap(1<<20, 0); m.NextMarked(1<<20, 3<<20) != 1<<20 || m.NextUnmarked(1<<20, 3<<20) != 3<<20 {
		t.Error("the range after the size of the bitmap does not count as changed")
	}
	if err := NewDirtyBitmap(1<<20, 0).Union(NewDirtyBitmap(2<<20, 0)); err == nil {
		t.Error("bitmaps of different device sizes were united without an error")
	}
}

// bypassWrites keeps one bitmap, however often the primary enters emergency mode. It has all writes since the first
// gap, also after growth, and reports that it does not know those of earlier gaps.
func TestBypassWrites(t *testing.T) {
	const granule = DefaultGranule
	var d bypassWrites
	asked := func(size int64, after int) (int64, bool) {
		m := NewDirtyBitmap(size, 0)
		known := d.addTo(m, after)
		return m.Bytes(), known
	}
	d.add(0, 512)
	if _, known := asked(1<<20, 1); known {
		t.Error("writes are known before the first gap")
	}
	for i := range 5 {
		d.start(20+11*i, 1<<20, 0)
		d.add(int64(i)*granule, 512)
	}
	for after, want := range map[int]bool{9: false, 19: false, 20: true, 64: true} {
		if n, known := asked(1<<20, after); known != want || (known && n != 5*granule) {
			t.Errorf("gaps since log %d: %d bytes marked, known: %v; want known: %v", after, n, known, want)
		}
	}
	d.resize(2 << 20)
	d.add(1<<20, 512)
	for size, want := range map[int64]int64{1 << 20: 5 * granule, 2 << 20: 6 * granule} {
		if n, known := asked(size, 64); !known || n != want {
			t.Errorf("after growth, for a replica of %d bytes: %d bytes marked, known: %v; want %d", size, n, known, want)
		}
	}
}
