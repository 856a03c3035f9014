package nbd

import (
	"strings"
	"testing"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// A large write that follows another one is received directly into its own buffer. Any other request ends the series.
func TestSeriesOfLargeWrites(t *testing.T) {
	const large = 1 << 20
	ts, m := memServer(t, 2*large)
	r := ts.rawGo("disk", false)
	inStep(t, r)
	ts.mu.Lock()
	c := ts.exports["disk"].connList()[0]
	ts.mu.Unlock()
	for i, step := range []struct {
		off, size int
		errno     uint32
		direct    bool
	}{
		{0, large, 0, false},
		{1, large + 3, 0, true},
		{5, 5000, 0, false},
		{0, large, 0, false},
		{large + 1, large, nbdproto.ENOSPC, false},
		{2, large, 0, false},
		{large, large, 0, true},
	} {
		handle, before := uint64(i), c.receivedLarge.Load()
		data := strings.Repeat("0123456789abcdefg", large/16)[i:][:step.size]
		check(t, r.Send(append(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, handle, uint64(step.off), uint32(step.size)), data...)))
		reply(t, r, handle, step.errno)
		if step.errno == 0 && content(t, m, int64(step.off), len(data)) != data {
			t.Errorf("write %d: the device has other data", i)
		}
		if n := int(c.receivedLarge.Load() - before); (n >= step.size-firstReceive) != step.direct {
			t.Errorf("write %d: %d of %d bytes were received directly", i, n, step.size)
		}
	}
	inStep(t, r)
}

// The server drops a large write whose client has hung up. The memory of that write returns to the budget.
func TestDroppedLargeWriteFreesItsMemory(t *testing.T) {
	const large = 96 << 10 // larger than the receive buffer, and small enough for the buffer of the socket
	disk := NewMemory(large)
	ts := startServer(t, Config{ReceiveBuffer: smallReceiveBuffer}, Export{Name: "disk", Backend: disk})
	r := ts.rawGo("disk", false)
	ts.mu.Lock()
	ofSocket := ts.exports["disk"].connList()[0].listener.budget
	ts.mu.Unlock()

	// While other clients of the socket hold the whole budget, the server cannot receive the write.
	ofSocket.add(ts.local.max)
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, 1, 0, large), bytesOf(large, []byte("x"))))
	r.Close()
	ofSocket.add(-ts.local.max)

	testutil.WaitFor(t, timeout, "the connection ends", func() bool { return ts.OpenCount("disk") == 0 })
	if strings.Contains(content(t, disk, 0, large), "x") {
		t.Error("the write was executed after its client had hung up")
	}
	if held := ts.local.data.Load(); held != 0 {
		t.Errorf("the budget counts %d bytes without a client, want 0", held)
	}
}
