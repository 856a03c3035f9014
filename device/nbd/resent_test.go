package nbd

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// heldBackend blocks its first write until end is closed, and then carries it out only if Op.Current returns nil.
type heldBackend struct {
	*Memory
	later      atomic.Bool
	begun, end chan struct{}
	first      chan error // result of the first write
}

func newHeldBackend() *heldBackend {
	return &heldBackend{Memory: NewMemory(1 << 20), begun: make(chan struct{}), end: make(chan struct{}), first: make(chan error, 1)}
}

func (b *heldBackend) Submit(ops []Op) error {
	if b.later.Swap(true) {
		return b.Memory.Submit(ops)
	}
	close(b.begun)
	<-b.end
	err := ops[0].Current()
	if err == nil {
		err = b.Memory.Submit(ops)
	}
	b.first <- err
	return err
}

// A client reconnects while its write is blocked, sends it again, and then writes newer data. The newer data must stay:
// neither the blocked write nor the requests in the old socket may be carried out. Control: if the client has sent DISC
// or is still connected, they are carried out however long they waited.
func TestWriteSentAgain(t *testing.T) {
	t.Parallel()
	write := func(handle, off uint64, text string) []byte {
		return append(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, handle, off, uint32(len(text))), text...)
	}
	for _, tc := range []struct {
		name     string
		leaves   bool
		goodbye  bool
		old, new string // expected content at 0 and at 4096; new is empty where unread answers may have ended the connection before the second write
	}{
		{"reconnects", true, false, "young", "\x00\x00\x00\x00\x00"},
		{"sends DISC", true, true, "first", ""},
		{"stays", false, false, "first", "later"},
	} {
		for _, network := range []string{"unix", "tcp", "tls"} {
			t.Run(tc.name+"/"+network, func(t *testing.T) {
				b := newHeldBackend()
				ts := startServer(t, Config{}, Export{Name: "disk", Backend: b})
				addr, keys := ts.sock, newPKI(t)
				if network != "unix" {
					l, err := net.Listen("tcp", "127.0.0.1:0")
					check(t, err)
					ts.listen(func() error { return ts.ServeTLS(l, keys.server, network == "tls") })
					addr = l.Addr().String()
				}
				dial := func() *nbdclient.Raw {
					if network == "tls" {
						r := dialTCP(t, addr)
						check(t, secure(t, r, keys.clientTLS()))
						final(t, r, nbdproto.OptGo, nbdclient.InfoData("disk"), nbdproto.RepAck)
						return r
					}
					r, err := nbdclient.DialRaw(testContext(t), network, addr)
					check(t, err)
					t.Cleanup(func() { r.Close() })
					_, err = r.Go("disk", false)
					check(t, err)
					return r
				}
				old := dial()
				check(t, old.Send(write(1, 0, "first")))
				<-b.begun
				begun := time.Now()
				check(t, old.Send(write(2, 4096, "later")))
				if tc.goodbye {
					check(t, old.Send(nbdclient.RequestHeader(nbdproto.CmdDisc, 0, 0, 0, 0)))
				}
				if tc.leaves {
					old.Close()
				}
				young := dial()
				check(t, young.Send(write(3, 0, "first"), write(4, 0, "young")))
				reply(t, young, 3, 0)
				reply(t, young, 4, 0)
				testutil.WaitFor(t, timeout, "a slow write", func() bool { return time.Since(begun) > request.CheckInterval })
				close(b.end)
				if err := <-b.first; errors.Is(err, request.ErrClientGone) != (tc.old == "young") {
					t.Errorf("result of the blocked write: %v", err)
				}
				if !tc.leaves {
					reply(t, old, 1, 0)
					reply(t, old, 2, 0)
				} else {
					ts.waitOpen("disk", 1)
				}
				if got := content(t, b.Memory, 0, 5); got != tc.old {
					t.Errorf("the device has %q, want %q", got, tc.old)
				}
				if got := content(t, b.Memory, 4096, 5); got != tc.new && tc.new != "" {
					t.Errorf("the content at 4096 is %q, want %q", got, tc.new)
				}
			})
		}
	}
}

// HungUp does not report a socket that only the server has shut down.
func TestHungUp(t *testing.T) {
	for _, network := range []string{"unix", "tcp"} {
		ts, _ := memServer(t, 1<<20)
		addr := ts.sock
		if network == "tcp" {
			addr = ts.withPort()
		}
		nc, err := net.Dial(network, addr)
		check(t, err)
		// The peer would close the socket if it could not send its greeting.
		_, err = io.ReadFull(nc, make([]byte, len("NBDMAGICIHAVEOPT")+2))
		check(t, err)
		w := newSockWire(nc)
		w.Drain()
		if w.HungUp() {
			t.Errorf("%s: HungUp reports a shutdown by the server itself", network)
		}
		ts.Close()
		testutil.WaitFor(t, timeout, "HungUp reports that the peer has closed the socket", w.HungUp)
		w.Close()
		nc.Close()
	}
}
