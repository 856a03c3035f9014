package nbd

import (
	"math/rand/v2"
	"slices"
	"testing"

	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
	"mars/internal/testkit/testutil"
)

// byteMap has a state for each byte, for allocation and as a dirty bitmap.
type byteMap struct {
	SparseBackend
	states []State
}

func (m byteMap) Extents(dst []Extent, off, end int64, limit int) ([]Extent, error) {
	for len(dst) < limit && off < end {
		x := Extent{State: m.states[off]}
		for ; off < end && m.states[off] == x.State; off++ {
			x.Len++
		}
		dst = append(dst, x)
	}
	return dst, nil
}

func (byteMap) Bitmaps() []string { return nil }

func (m byteMap) DirtyExtents(_ string, dst []Extent, off, end int64, limit int) ([]Extent, error) {
	return m.Extents(dst, off, end, limit)
}

// TestStatusInSectors: extents end at sectors or with the request, and exactly the mixed sectors count as data or dirty.
func TestStatusInSectors(t *testing.T) {
	const size = 16 * statusSector
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for range 500 {
		context, marked, mixed := nbdproto.ContextAllocation, request.StateZero, State(0)
		if rng.IntN(2) == 0 {
			context, marked, mixed = nbdproto.ContextDirtyBitmap+"b", request.StateDirty, request.StateDirty
		}
		var m byteMap
		for len(m.states) < size {
			m.states = append(m.states, slices.Repeat([]State{marked * State(rng.IntN(2))}, 1+rng.IntN(1500))...)
		}
		off := rng.Int64N(size)
		end := off + 1 + rng.Int64N(size-off)
		r := command{off: uint64(off), length: uint32(end - off), flags: uint16(rng.IntN(2)) * nbdproto.CmdFlagReqOne}
		list, err := (&export{sparse: m, bitmaps: m}).sectorExtents(context, r)
		if err != nil || len(list) == 0 || len(list) > r.maxExtents() {
			t.Fatalf("%+v: %v, %v", r, list, err)
		}
		for _, x := range list {
			for stop := off + x.Len; off < stop; {
				next := min(end, off/statusSector*statusSector+statusSector)
				want := mixed
				if !slices.Contains(m.states[off:next], mixed) {
					want = m.states[off]
				}
				off = next
				if next > stop || x.State != want {
					t.Fatalf("%s, %+v: %v is wrong in the sector before %d", context, r, list, next)
				}
			}
		}
	}
}
