package nbd

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
)

const dirty = nbdproto.ContextDirtyBitmap

// striped is a backend whose dirty bitmaps alternate between clean and dirty.
type striped struct {
	*Memory
	stripes map[string]int64 // length of a stripe, by bitmap
	gone    atomic.Bool      // the bitmap "b" has disappeared
}

func newStriped() *striped {
	return &striped{Memory: NewMemory(1 << 20), stripes: map[string]int64{"a": 4096, "b": 8192}}
}

func (s *striped) Bitmaps() []string { return slices.Sorted(maps.Keys(s.stripes)) }

func (s *striped) DirtyExtents(bitmap string, dst []Extent, off, end int64, limit int) ([]Extent, error) {
	if bitmap == "b" && s.gone.Load() {
		return dst, syscall.EIO
	}
	for stripe := s.stripes[bitmap]; off < end && limit > 0; limit-- {
		x := Extent{Len: min(stripe-off%stripe, end-off), State: State(off/stripe%2) * request.StateDirty}
		dst, off = append(dst, x), off+x.Len
	}
	return dst, nil
}

// chooseContexts sends LIST_META_CONTEXT or SET_META_CONTEXT, and returns ID=NAME for each context of the answer.
func chooseContexts(t *testing.T, r *nbdclient.Raw, option uint32, queries ...string) string {
	t.Helper()
	var words []string
	for _, rep := range final(t, r, option, metaData("disk", queries...), nbdproto.RepAck) {
		if rep.Type == nbdproto.RepMeta {
			words = append(words, fmt.Sprintf("%d=%s", binary.BigEndian.Uint32(rep.Data), rep.Data[4:]))
		}
	}
	return strings.Join(words, " ")
}

// rawContexts connects to the export "disk" with meta contexts.
func (ts *testServer) rawContexts(t *testing.T, names ...string) *nbdclient.Raw {
	t.Helper()
	r := ready(t, ts.raw())
	final(t, r, nbdproto.OptStructuredReply, nil, nbdproto.RepAck)
	chooseContexts(t, r, nbdproto.OptSetMetaContext, names...)
	final(t, r, nbdproto.OptGo, nbdclient.InfoData("disk"), nbdproto.RepAck)
	return r
}

// statusChunks sends a BLOCK_STATUS from offset 0 on, and returns the words of each chunk: an ID, then lengths and
// states.
func statusChunks(t *testing.T, r *nbdclient.Raw, flags uint16, length uint32) (chunks [][]uint32) {
	t.Helper()
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdBlockStatus, flags, 7, 0, length)))
	for done := false; !done; {
		rep := reply(t, r, 7, 0)
		words := make([]uint32, len(rep.Payload)/4)
		_, err := binary.Decode(rep.Payload, binary.BigEndian, words)
		check(t, err)
		chunks, done = append(chunks, words), rep.Done()
	}
	return chunks
}

// Clients can list dirty bitmaps by the start of their names, and choose them by their full names.
func TestChooseDirtyBitmaps(t *testing.T) {
	ts := startServer(t, Config{}, Export{Name: "disk", Backend: newStriped()})
	const list, set, alloc = nbdproto.OptListMetaContext, nbdproto.OptSetMetaContext, nbdproto.ContextAllocation
	r := ready(t, ts.raw())
	final(t, r, nbdproto.OptStructuredReply, nil, nbdproto.RepAck)
	for _, tc := range []struct {
		option  uint32
		queries []string
		want    string
	}{
		{list, nil, "0=" + alloc + " 0=" + dirty + "a 0=" + dirty + "b"},
		{list, []string{"qemu:"}, "0=" + dirty + "a 0=" + dirty + "b"},
		{list, []string{dirty, dirty + "a"}, "0=" + dirty + "a 0=" + dirty + "b"},
		{list, []string{dirty + "b", "base:"}, "0=" + alloc + " 0=" + dirty + "b"},
		{list, []string{"qemu", "qemu:dirty", dirty + "c", "", ":"}, ""},
		{set, []string{"qemu:", dirty, dirty + "c"}, ""},
		{set, []string{dirty + "b", dirty + "b"}, "2=" + dirty + "b"},
		{set, []string{dirty + "b", alloc, dirty + "a"}, "1=" + alloc + " 2=" + dirty + "a 3=" + dirty + "b"},
	} {
		if got := chooseContexts(t, r, tc.option, tc.queries...); got != tc.want {
			t.Errorf("option %d with %q: %q, want %q", tc.option, tc.queries, got, tc.want)
		}
	}
}

// A block status has one chunk for each context, also after a handover. It fails if a bitmap has disappeared.
func TestStatusOfSeveralContexts(t *testing.T) {
	b := newStriped()
	ts := socketServer(t, Config{}, b)
	r := ts.rawContexts(t, nbdproto.ContextAllocation, dirty+"a", dirty+"b")
	for range 2 {
		for flags, want := range map[uint16]string{
			0:                      "[[1 12288 3] [2 4096 0 4096 1 4096 0] [3 8192 0 4096 1]]",
			nbdproto.CmdFlagReqOne: "[[1 12288 3] [2 4096 0] [3 8192 0]]",
		} {
			if got := fmt.Sprint(statusChunks(t, r, flags, 12288)); got != want {
				t.Errorf("flags %d: %s, want %s", flags, got, want)
			}
		}
		ts = ts.passOn(t, b)
	}
	b.gone.Store(true)
	for range 2 {
		check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdBlockStatus, 0, 8, 0, 4096)))
		if rep := reply(t, r, 8, nbdproto.EIO); !rep.Done() {
			t.Error("the error does not end the reply")
		}
		inStep(t, r)
		ts = ts.passOn(t, b.Memory) // it has no bitmaps at all
	}
}

// The reply has room for full chunks of as many bitmaps as a resource can have.
func TestStatusOfManyContexts(t *testing.T) {
	b := &striped{Memory: NewMemory(1 << 20), stripes: map[string]int64{}}
	var names []string
	for i := range 255 {
		b.stripes[fmt.Sprint(i)] = 512
		names = append(names, fmt.Sprint(dirty, i))
	}
	r := startServer(t, Config{}, Export{Name: "disk", Backend: b}).rawContexts(t, names...)
	chunks := statusChunks(t, r, 0, 1<<20)
	if len(chunks) != len(names) || len(chunks[len(chunks)-1]) != 1+2*maxStatus {
		t.Errorf("%d chunks, the last one with %d words; want %d with %d", len(chunks), len(chunks[len(chunks)-1]), len(names), 1+2*maxStatus)
	}
}

// namedDefault is a DefaultExporter with a fixed answer.
type namedDefault string

func (d namedDefault) DefaultExport() (string, error) { return string(d), nil }

// A client that names no export never gets one with NoDefault, and such exports do not hide the only other one.
func TestNoDefault(t *testing.T) {
	snapshot := Export{Name: "disk@old", Backend: NewMemory(4096), NoDefault: true}
	if _, err := startServer(t, Config{DefaultExport: namedDefault(snapshot.Name)}, snapshot).raw().Go("", false); err == nil {
		t.Error("a client has got the export as the configured default")
	}
	ts := startServer(t, Config{}, snapshot)
	if _, err := ts.raw().Go("", false); err == nil {
		t.Error("a client has got the export as the only one")
	}
	ts.rawGo(snapshot.Name, false)
	check(t, ts.Add(Export{Name: "disk", Backend: NewMemory(8192)}))
	if info, err := ts.raw().Go("", false); err != nil || info.Size != 8192 {
		t.Errorf("the default export has %d bytes (%v), want 8192", info.Size, err)
	}
}
