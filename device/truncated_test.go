package device

import (
	"bytes"
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/testkit/testutil"
)

// If the disk file is truncated while in use, writeback does not extend it again with zeros, and the lost part returns
// errors instead of zeros.
func TestTruncatedDisk(t *testing.T) {
	const size, half = 8 << 20, 4 << 20
	e, path := fileEngine(t, size, func(c *EngineConfig) { c.RetryMin, c.CloseTimeout = time.Millisecond, time.Second })
	data := bytes.Repeat([]byte{7}, size/8)
	must(t, e.Submit(ops(nbd.Op{Off: 0, Data: data}, nbd.Op{Off: half, Data: data})))
	must(t, e.WriteBack(t.Context()))

	must(t, os.Truncate(path, half))
	must(t, e.Submit(ops(nbd.Op{Off: size - 4096, Data: data[:4096]})))
	defer e.wb.Force()()
	testutil.WaitFor(t, time.Minute, "a disk error", func() bool { return e.Status().DiskErr != nil })
	wantErr(t, e.Status().DiskErr, syscall.EIO, "truncated")
	if st, err := os.Stat(path); err != nil || st.Size() != half {
		t.Errorf("the truncated file has %d bytes (%v), want no change", st.Size(), err)
	}

	must(t, os.Truncate(path, size)) // the lost part now reads as zeros from the file
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, e.WriteBack(ctx))
	wantErr(t, e.Status().DiskErr, syscall.EIO, "truncated")
	if at := e.LostFrom(); at != half {
		t.Errorf("lost from %d on, want %d", at, half)
	}
	got := make([]byte, len(data))
	wantErr(t, e.ReadAt(got, half), syscall.EIO, "truncated")
	if done, _ := e.TryReadAt(got, half); done {
		t.Error("the lost part was read")
	}
	must(t, e.ReadAt(got, 0))
	must(t, diff(got, data))
}

// A sync that resumes after the start of the lost part copies all of that part, and ends the error.
func TestResumedSyncRepairsLostPart(t *testing.T) {
	const size = 1 << 20
	src, _ := fileEngine(t, size, nil)
	data := bytes.Repeat([]byte{7}, size/2)
	must(t, src.Submit(ops(nbd.Op{Off: size / 2, Data: data})))
	e, path := fileEngine(t, size, nil)
	must(t, os.Truncate(path, size/2))
	e.DiskSize()
	must(t, os.Truncate(path, size))
	e.DiskSize()
	_, err := e.FullSync(t.Context(), asked(&engineSource{e: src}), nil, size*3/4, size, func(SyncProgress) {})
	must(t, err)
	got := make([]byte, len(data))
	must(t, e.ReadAt(got, size/2))
	must(t, diff(got, data))
}

// The lost part of a truncated disk does not count as a hole, which a full sync would skip.
func TestLostPartIsNoHole(t *testing.T) {
	const size, half = 8 << 20, 4 << 20
	e, path := fileEngine(t, size, nil)
	if n, _, err := e.ZerosStable(t.Context(), half, half); n != half || err != nil {
		t.Fatalf("%d bytes are reported as zero, want the whole hole of %d: %v", n, half, err)
	}
	must(t, os.Truncate(path, half))
	if n, _, err := e.ZerosStable(t.Context(), half, half); n != 0 {
		t.Errorf("%d bytes of the lost part are reported as zero: %v", n, err)
	}
}

// Block status reports the lost part as data before any other call has noticed the truncation. A client would copy zeroes.
func TestBlockStatusOfLostPart(t *testing.T) {
	const size, half = 8 << 20, 4 << 20
	e, path := fileEngine(t, size, nil)
	must(t, os.Truncate(path, half))
	extents, err := e.Extents(nil, half, size, 1)
	must(t, err)
	if extents[0].State != 0 {
		t.Errorf("the lost part is reported as %+v", extents[0])
	}
}
