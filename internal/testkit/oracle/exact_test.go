package oracle

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// The exact definition of a legal image, by enumeration: there is a set of requests (one of which may be cut, or some
// torn, if the options allow that) that is closed under happened-before, contains all durable requests, and results in
// the image.

// world is a small history with its options.
type world struct {
	j    *Journal
	opt  Options
	reqs []Request // without flushes
}

// content is the symbolic content of a sector: 0 for zeros, -1 for the stamp of the base, -2 for garbage, and the
// number of a write if positive.
type content int64

const (
	cZero    content = 0
	cBase    content = -1
	cGarbage content = -2
	cAny     content = -3
)

func (w *world) acked(r *Request) bool { return r.Complete != 0 && r.Complete <= w.opt.AsOf }

// base returns the content of sector s before the test.
func (w *world) base(s int64) content {
	if s < w.j.cfg.Initial {
		return cBase
	}
	return cZero
}

// leaves returns the content of the sectors of request r after it.
func (w *world) leaves(r *Request) content {
	switch {
	case r.Kind == KindWrite || r.Kind == KindFUA:
		return content(r.Number)
	case r.Kind == KindTrim && !w.j.cfg.TrimZeroes:
		return cAny
	}
	return cZero
}

// rebuild applies the chosen parts of the requests in the order of their submission.
func (w *world) rebuild(parts []uint64) []content {
	img := make([]content, w.j.cfg.Size/SectorSize)
	for s := range img {
		img[s] = w.base(int64(s))
	}
	for i := range w.reqs {
		r := &w.reqs[i]
		for k := range r.Len / SectorSize {
			if parts[i]&(1<<k) != 0 {
				img[r.Off/SectorSize+k] = w.leaves(r)
			}
		}
	}
	return img
}

func full(r *Request) uint64 { return 1<<(r.Len/SectorSize) - 1 }

// choices returns the parts of request i that an image may have.
func (w *world) choices(i int) []uint64 {
	r := &w.reqs[i]
	n := r.Len / SectorSize
	list := []uint64{0, full(r)}
	if w.opt.Unordered || (w.opt.Torn && !w.acked(r)) {
		for m := uint64(1); m < full(r); m++ {
			list = append(list, m)
		}
		return list
	}
	if w.opt.RecordSectors > 0 && n > w.opt.RecordSectors && (r.Kind == KindWrite || r.Kind == KindFUA || w.opt.SplitRanges) {
		for k := int64(1); k < n; k++ {
			list = append(list, 1<<k-1)
		}
	}
	return list
}

// demanded reports whether request r must be durable.
func (w *world) demanded(r *Request, flushes []Request) bool {
	if !w.acked(r) || w.opt.Durable == OrderOnly {
		return false
	}
	if w.opt.Durable == Always || r.Kind == KindFUA || r.Complete <= w.opt.Settled {
		return true
	}
	return slices.ContainsFunc(flushes, func(f Request) bool { return w.acked(&f) && r.Complete < f.Number })
}

// legalAlone checks sector s alone, for options without an order.
func (w *world) legalAlone(s int, img []content, flushes []Request) bool {
	for set := range 1 << len(w.reqs) {
		parts := make([]uint64, len(w.reqs))
		lost := false
		for i := range w.reqs {
			if set&(1<<i) != 0 {
				parts[i] = full(&w.reqs[i])
			}
			lost = lost || (parts[i] == 0 && w.demanded(&w.reqs[i], flushes))
		}
		if !lost && matches(w.rebuild(parts)[s:s+1], img[s:s+1]) {
			return true
		}
	}
	return false
}

// legal checks an image by enumeration.
func (w *world) legal(img []content, flushes []Request) bool {
	if w.opt.Unordered {
		for s := range img {
			if !w.legalAlone(s, img, flushes) {
				return false
			}
		}
		return true
	}
	parts := make([]uint64, len(w.reqs))
	var try func(i int) bool
	try = func(i int) bool {
		if i == len(w.reqs) {
			return w.allowed(parts, flushes) && matches(w.rebuild(parts), img)
		}
		for _, p := range w.choices(i) {
			parts[i] = p
			if try(i + 1) {
				return true
			}
		}
		return false
	}
	return try(0)
}

func matches(want, img []content) bool {
	for s := range img {
		if want[s] != cAny && want[s] != img[s] {
			return false
		}
	}
	return true
}

func (w *world) allowed(parts []uint64, flushes []Request) bool {
	cut := 0
	for i := range w.reqs {
		r := &w.reqs[i]
		if parts[i] == full(r) {
			continue
		}
		if w.demanded(r, flushes) {
			return false
		}
		for k := range w.reqs {
			if parts[k] != 0 && w.acked(r) && r.Complete < w.reqs[k].Number {
				return false
			}
		}
		if parts[i] != 0 && !(w.opt.Torn && !w.acked(r)) {
			cut++
		}
	}
	return cut <= 1
}

// randomWorld returns a random history whose concurrent requests do not overlap.
func randomWorld(r *rand.Rand) *world {
	cfg := JournalConfig{Run: 7, Branch: 1, Size: int64(2+r.IntN(5)) * SectorSize, TrimZeroes: r.IntN(2) == 0}
	cfg.Initial = r.Int64N(cfg.Size/SectorSize + 1)
	if r.IntN(3) == 0 {
		cfg.Initial = 0
	}
	j, err := NewJournal(cfg)
	if err != nil {
		panic(err)
	}
	w := &world{j: j}
	flying := []Request{}
	count := 2 + r.IntN(6)
	kinds := []Kind{KindWrite, KindWrite, KindWrite, KindFUA, KindZero, KindTrim, KindFlush}
	if r.IntN(2) == 0 {
		kinds = kinds[:4]
	}
	for submitted := 0; submitted < count || (len(flying) > 0 && r.IntN(3) > 0); {
		if len(flying) > 0 && (submitted == count || r.IntN(2) == 0) {
			k := r.IntN(len(flying))
			var result error
			if r.IntN(12) == 0 {
				result = os.ErrClosed // it may or may not have been carried out
			}
			if err := j.Complete(flying[k].Number, result); err != nil {
				panic(err)
			}
			flying = slices.Delete(flying, k, k+1)
			continue
		}
		kind := kinds[r.IntN(len(kinds))]
		off := r.Int64N(cfg.Size / SectorSize)
		n := 1 + r.Int64N(min(4, cfg.Size/SectorSize-off))
		if kind == KindFlush {
			off, n = 0, 0
		}
		off, n = off*SectorSize, n*SectorSize
		if slices.ContainsFunc(flying, func(f Request) bool {
			return f.Kind != KindFlush && kind != KindFlush && off < f.Off+f.Len && f.Off < off+n
		}) {
			continue
		}
		number, err := j.Submit(kind, off, n, 0)
		if err != nil {
			panic(err)
		}
		flying = append(flying, Request{Number: number, Kind: kind, Off: off, Len: n})
		submitted++
	}
	now := j.Tick()
	w.opt = Options{AsOf: now, Durable: Durability(r.IntN(3)), MaxViolations: 100}
	switch r.IntN(4) {
	case 0:
		w.opt.RecordSectors = 1 + r.Int64N(2)
		w.opt.SplitRanges = r.IntN(2) == 0
	case 1:
		w.opt.Torn = true
	case 2:
		w.opt.Unordered = true
	}
	if r.IntN(3) == 0 {
		w.opt.AsOf = 1 + r.Uint64N(now)
	}
	if r.IntN(4) == 0 {
		w.opt.Settled = r.Uint64N(now)
	}
	return w
}

// visibleNow sets reqs to the requests that exist at AsOf, and returns the flushes.
func (w *world) visibleNow() (flushes []Request) {
	w.reqs = nil
	for _, q := range w.j.Requests() {
		switch {
		case q.Number > w.opt.AsOf:
		case q.Kind == KindFlush:
			flushes = append(flushes, q)
		default:
			w.reqs = append(w.reqs, q)
		}
	}
	return flushes
}

// image encodes symbolic contents as sectors.
func (w *world) image(img []content) []byte {
	p := make([]byte, len(img)*SectorSize)
	for s, c := range img {
		sec := p[s*SectorSize : (s+1)*SectorSize]
		switch {
		case c == cZero:
		case c == cBase:
			initialStamp(w.j.cfg.Run, int64(s), w.j.cfg.Initial).Put(sec)
		case c == cGarbage:
			copy(sec, "garbage")
		default:
			q := find(w.j.reqs, uint64(c))
			Stamp{Run: w.j.cfg.Run, Branch: 1, Write: q.Number, Index: uint32(int64(s) - q.Off/SectorSize), Length: uint32(q.Len / SectorSize)}.Put(sec)
		}
	}
	return p
}

// randomImage returns an image that may be legal or not.
func (w *world) randomImage(r *rand.Rand) []content {
	parts := make([]uint64, len(w.reqs))
	cut, wild := r.IntN(len(w.reqs)+1), 8
	if w.opt.RecordSectors > 0 {
		wild = 2
	}
	for i := range w.reqs {
		list := w.choices(i)
		switch {
		case r.IntN(wild) == 0:
			parts[i] = list[r.IntN(len(list))]
		case i < cut:
			parts[i] = full(&w.reqs[i])
		}
	}
	img := w.rebuild(parts)
	for s := range img {
		if img[s] == cAny {
			img[s] = []content{cZero, cGarbage, w.base(int64(s))}[r.IntN(3)]
		}
		if r.IntN(12) == 0 { // any content that a request or the base could have left here
			list := []content{cZero, w.base(int64(s))}
			for i := range w.reqs {
				q := &w.reqs[i]
				if int64(s)*SectorSize >= q.Off && int64(s)*SectorSize < q.Off+q.Len {
					if c := w.leaves(q); c != cAny {
						list = append(list, c)
					}
				}
			}
			img[s] = list[r.IntN(len(list))]
		}
	}
	return img
}

func (w *world) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "size %d initial %d trimzeroes %t options %+v\n", w.j.cfg.Size/SectorSize, w.j.cfg.Initial, w.j.cfg.TrimZeroes, w.opt)
	for _, q := range w.j.Requests() {
		fmt.Fprintf(&b, "  %s sectors %d+%d\n", &q, q.Off/SectorSize, q.Len/SectorSize)
	}
	return b.String()
}

// Check and the exact definition agree on random histories and images.
func TestExactDefinition(t *testing.T) {
	worlds := 3000
	if s := os.Getenv("MARS_EXACT_WORLDS"); s != "" {
		worlds, _ = strconv.Atoi(s)
	}
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 2))
	verdicts := map[bool]int{}
	lax := 0
	for n := range worlds {
		w := randomWorld(r)
		flushes := w.visibleNow()
		c := NewChecker(w.j)
		for range 8 {
			img := w.randomImage(r)
			want := w.legal(img, flushes)
			v, err := c.Check(bytes.NewReader(w.image(img)), w.opt)
			if err != nil {
				t.Fatal(err)
			}
			verdicts[want]++
			if v.OK() == want {
				continue
			}
			// The documented exception: Check accepts two cut requests where zeros are ambiguous.
			if !want && w.opt.RecordSectors > 0 && len(c.ranges) > 0 {
				lax++
				continue
			}
			t.Fatalf("world %d: exact definition says legal=%t, Check says %v\nimage %v\n%v", n, want, v.Violations, img, w)
		}
	}
	t.Logf("%d legal, %d illegal images, %d accepted by the documented exception, otherwise Check agrees with the exact definition", verdicts[true], verdicts[false], lax)
	if verdicts[true] < worlds || verdicts[false] < worlds || lax*1000 > verdicts[false] {
		t.Errorf("too few legal or illegal images, or too many cases of the exception")
	}
}
