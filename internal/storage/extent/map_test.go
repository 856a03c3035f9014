package extent

import (
	"math/rand/v2"
	"testing"

	"mars/internal/testkit/testutil"
)

// flat is the model of an extentMap: for each byte of the device its position in the log plus 1, or 0.
type flat []int64

func (f flat) insert(x Extent) {
	for i := range x.Len {
		f[x.Off+i] = x.Pos + i + 1
	}
}

// check compares m with its model want and checks the invariants of the tree.
func (m *Map) check(t *testing.T, want flat) {
	t.Helper()
	got := make(flat, len(want))
	count, bytes, last := 0, int64(0), int64(0)
	if len(m.leaf) != len(m.first) {
		t.Fatalf("%d leaves, %d keys", len(m.leaf), len(m.first))
	}
	for li, l := range m.leaf {
		if l.n == 0 {
			t.Fatalf("leaf %d is empty", li)
		}
		if m.first[li] != l.e[0].Off {
			t.Fatalf("leaf %d starts at %d, its key is %d", li, l.e[0].Off, m.first[li])
		}
		for _, x := range l.e[:l.n] {
			if x.Off < last || x.Len <= 0 {
				t.Fatalf("extent %+v after end %d", x, last)
			}
			last = x.End()
			count++
			if x.HasData() {
				bytes += x.Len
			}
			got.insert(x)
		}
	}
	if count != m.Count || bytes != m.Bytes {
		t.Fatalf("counted %d extents, %d bytes; the map has %d, %d", count, bytes, m.Count, m.Bytes)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("byte %d is mapped to %d, want %d", i, got[i], want[i])
		}
	}
	for off := range int64(len(want)) {
		x := m.At(m.seek(off))
		for i := off; ; i++ { // the first extent that ends after off
			if i == int64(len(want)) {
				if x != nil {
					t.Fatalf("seek %d found %+v, but nothing is mapped from there on", off, *x)
				}
				break
			}
			if want[i] != 0 {
				if x == nil || x.End() <= off || x.Off > i {
					t.Fatalf("seek %d found %+v, but byte %d is mapped", off, x, i)
				}
				break
			}
		}
	}
}

func TestExtentMap(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range 16 {
		r := rand.New(rand.NewPCG(seed, uint64(round)))
		size := int64(300 + r.IntN(3000))
		longest := 1 + r.Int64N(1+size/int64(1+r.IntN(40)))
		var m Map
		want := make(flat, size)
		pos := int64(0)
		for i := range 1200 {
			off := r.Int64N(size)
			switch round % 4 {
			case 1: // ascending
				off = int64(i) * 2 % size
			case 2: // descending
				off = size - 1 - int64(i)*2%size
			}
			x := Extent{Off: off, Len: min(1+r.Int64N(longest), size-off), Pos: pos}
			pos += x.Len + 84
			m.insert(x)
			want.insert(x)
			if i%250 == 0 || i == 1199 {
				m.check(t, want)
			}
		}
		m.reset()
		m.check(t, make(flat, size))
	}
}

// An extent takes at most 72 bytes of memory, whatever the order of the writes.
func TestExtentMapMemory(t *testing.T) {
	const n = 40000
	orders := map[string]func(i int) int64{
		"ascending":  func(i int) int64 { return int64(i) },
		"descending": func(i int) int64 { return int64(n - i) },
		"random":     func(i int) int64 { return int64(uint32(i)*2654435761) % (1 << 30) },
		"inside out": func(i int) int64 { return n + int64(i)*int64(1-i%2*2) },
	}
	for name, at := range orders {
		var m Map
		for i := range n {
			m.insert(Extent{Off: at(i) * 8192, Len: 4096})
		}
		if per := len(m.leaf) * (4096 + 16) / m.Count; per > 72 {
			t.Errorf("%s: %d bytes per extent, want at most 72 (%d leaves for %d extents)", name, per, len(m.leaf), m.Count)
		}
	}
}

func FuzzExtentMap(f *testing.F) {
	f.Add([]byte{0, 10, 5, 2, 3, 200, 9, 1})
	f.Add([]byte{10, 20, 15, 5, 0, 255})
	f.Fuzz(func(t *testing.T, p []byte) {
		var m Map
		want := make(flat, 512)
		for i := 0; i+1 < len(p); i += 2 {
			x := Extent{Off: int64(p[i]) * 2, Len: 1 + int64(p[i+1])%int64(512-int(p[i])*2), Pos: int64(i) * 1000}
			m.insert(x)
			want.insert(x)
		}
		m.check(t, want)
	})
}

// cutFront moves the log position and the offset in the payload, as the kind of the extent requires.
func TestExtentCut(t *testing.T) {
	for _, c := range []struct{ in, want Extent }{
		{Extent{Off: 0, Len: 100, Pos: 1000}, Extent{Off: 40, Len: 60, Pos: 1040, skip: 40}},
		{Extent{Off: 0, Len: 100, Pos: 1000, Kind: Packed, skip: 5}, Extent{Off: 40, Len: 60, Pos: 1000, Kind: Packed, skip: 45}},
		{Extent{Off: 0, Len: 100, Pos: 1000, Kind: Discard}, Extent{Off: 40, Len: 60, Pos: 1000, Kind: Discard}},
	} {
		x := c.in
		x.cutFront(40)
		if x != c.want {
			t.Errorf("cut %+v: got %+v, want %+v", c.in, x, c.want)
		}
	}
}
