package nbd

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/pojntfx/go-nbd/pkg/protocol"
	"golang.org/x/sys/unix"

	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
	"mars/internal/testkit/testutil"
)

// socketPair returns both ends of a unix socket pair as connections.
func socketPair(t testing.TB) (ours, theirs net.Conn) {
	t.Helper()
	p, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	var c [2]net.Conn
	for i, fd := range p {
		f := os.NewFile(uintptr(fd), "pair")
		if c[i], err = net.FileConn(f); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	t.Cleanup(func() { c[0].Close(); c[1].Close() })
	return c[0], c[1]
}

func rawRequest(cmd uint16, handle, off uint64, length int, data []byte) []byte {
	b := make([]byte, nbdproto.RequestSize, nbdproto.RequestSize+len(data))
	nbdproto.PutRequest(b, &protocol.TransmissionRequestHeader{
		RequestMagic: protocol.TRANSMISSION_MAGIC_REQUEST, Type: cmd, Handle: handle, Offset: off, Length: uint32(length),
	})
	return append(b, data...)
}

// awaitReply reads a simple reply and returns its handle.
func awaitReply(t testing.TB, c net.Conn) (handle uint64) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(timeout))
	var b [nbdproto.SimpleReplySize]byte
	if _, err := io.ReadFull(c, b[:]); err != nil {
		t.Fatalf("reply: %v", err)
	}
	if errno := binary.BigEndian.Uint32(b[4:]); errno != 0 {
		t.Fatalf("reply: errno %d", errno)
	}
	return binary.BigEndian.Uint64(b[8:])
}

func kernelServer(t testing.TB) (*Server, *Memory) {
	t.Helper()
	m := NewMemory(1 << 20)
	s := NewServer(Config{})
	if err := s.Add(Export{Name: "disk", Backend: m}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s, m
}

func content(t testing.TB, m *Memory, off int64, n int) string {
	t.Helper()
	p := make([]byte, n)
	if err := m.ReadAt(p, off); err != nil {
		t.Fatal(err)
	}
	return string(p)
}

// ServeKernel serves a client without a handshake, and does not count it as a user of the device.
func TestServeKernel(t *testing.T) {
	s, m := kernelServer(t)
	ours, theirs := socketPair(t)
	j, err := s.ServeKernel(ours, "disk", nil)
	if err != nil {
		t.Fatal(err)
	}
	theirs.Write(rawRequest(nbdproto.CmdWrite, 7, 4096, 4, []byte("mars")))
	if h := awaitReply(t, theirs); h != 7 || content(t, m, 4096, 4) != "mars" {
		t.Errorf("reply to %d, content %q; want 7, mars", h, content(t, m, 4096, 4))
	}
	if n := s.OpenCount("disk"); n != 0 {
		t.Errorf("open count is %d, want 0", n)
	}
	theirs.Write(rawRequest(nbdproto.CmdDisc, 8, 0, 0, nil))
	<-j.Done()
	if j.Err() == nil {
		t.Error("Err returns no reason for the end of the connection")
	}
	other, _ := socketPair(t)
	if _, err := s.ServeKernel(other, "nix", nil); err == nil {
		t.Error("ServeKernel accepted an unknown export")
	}
}

// Remove answers all requests that the client has sent before. After that the client cannot send more.
func TestRemoveDrainsKernelConn(t *testing.T) {
	s, m := kernelServer(t)
	ours, theirs := socketPair(t)
	if _, err := s.ServeKernel(ours, "disk", nil); err != nil {
		t.Fatal(err)
	}
	const requests = 200
	for i := range requests {
		if _, err := theirs.Write(rawRequest(nbdproto.CmdWrite, uint64(i), uint64(i)*4, 4, []byte("mars"))); err != nil {
			t.Fatal(err)
		}
	}
	done := make(chan error, 1)
	go func() { done <- s.Remove(t.Context(), "disk") }()
	for range requests {
		awaitReply(t, theirs)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if got := content(t, m, 4*(requests-1), 4); got != "mars" {
		t.Errorf("content after the last request: %q, want mars", got)
	}
	if _, err := theirs.Write(rawRequest(nbdproto.CmdFlush, 1, 0, 0, nil)); err == nil {
		t.Error("a request could be sent after Remove")
	}
}

// slowBackend blocks its first write until end is closed.
type slowBackend struct {
	*Memory
	begun, end chan struct{}
	once       sync.Once
	current    error // result of Op.Current of the first write after that
}

func (b *slowBackend) Submit(ops []Op) error {
	b.once.Do(func() {
		close(b.begun)
		<-b.end
		b.current = ops[0].Current()
	})
	return b.Memory.Submit(ops)
}

// When a request takes too long, the kernel shuts down the connection and sends its requests again on another one. The
// requests that are still in the old socket must then not be carried out. Control: if the client stays connected, they
// are.
func TestResentByKernel(t *testing.T) {
	for _, cut := range []bool{true, false} {
		b := &slowBackend{Memory: NewMemory(1 << 20), begun: make(chan struct{}), end: make(chan struct{})}
		s := NewServer(Config{})
		if err := s.Add(Export{Name: "disk", Backend: b}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		ours, theirs := socketPair(t)
		j, err := s.ServeKernel(ours, "disk", nil)
		if err != nil {
			t.Fatal(err)
		}
		theirs.Write(rawRequest(nbdproto.CmdWrite, 1, 0, 4, []byte("slow")))
		<-b.begun
		begin := time.Now()
		theirs.Write(rawRequest(nbdproto.CmdWrite, 2, 4096, 4, []byte("late")))
		if cut {
			theirs.(*net.UnixConn).CloseRead()
			theirs.(*net.UnixConn).CloseWrite()
		}
		testutil.WaitFor(t, timeout, "a slow write", func() bool { return time.Since(begin) > request.CheckInterval })
		close(b.end)
		if !cut {
			awaitReply(t, theirs)
			awaitReply(t, theirs)
			if got := content(t, b.Memory, 4096, 4); got != "late" || b.current != nil {
				t.Errorf("client still connected: content %q, want late; Current of the slow write: %v, want nil", got, b.current)
			}
			continue
		}
		select {
		case <-j.Done():
		case <-time.After(timeout):
			t.Fatal("the connection was not closed")
		}
		if got := content(t, b.Memory, 4096, 4); got != "\x00\x00\x00\x00" {
			t.Errorf("a write from the old connection was carried out: %q", got)
		}
		if !errors.Is(b.current, request.ErrClientGone) {
			t.Errorf("Current of the slow write: %v, want %v", b.current, request.ErrClientGone)
		}
	}
}

// Cut closes the connections of an export as if the server had died: a running request gets no answer, not even an
// error, and no client can connect again.
func TestCut(t *testing.T) {
	b := &slowBackend{Memory: NewMemory(1 << 20), begun: make(chan struct{}), end: make(chan struct{})}
	s := NewServer(Config{MaxConns: 1})
	check(t, s.Add(Export{Name: "disk", Backend: b}))
	t.Cleanup(func() { s.Close() })
	ours, theirs := socketPair(t)
	j, err := s.ServeKernel(ours, "disk", nil)
	check(t, err)
	idle, other := socketPair(t)
	_, err = s.ServeKernel(idle, "disk", nil) // MaxConns does not apply to the kernel
	check(t, err)
	theirs.Write(rawRequest(nbdproto.CmdWrite, 1, 0, 4, []byte("slow")))
	<-b.begun
	s.Cut("disk")
	for _, c := range []net.Conn{theirs, other} {
		c.SetReadDeadline(time.Now().Add(timeout))
		if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
			t.Errorf("the client reads %d bytes, %v; want a closed connection", n, err)
		}
	}
	late, _ := socketPair(t)
	if _, err := s.ServeKernel(late, "disk", nil); !errors.Is(err, errUnknownExport) {
		t.Errorf("ServeKernel after Cut: %v, want ErrUnknownExport", err)
	}
	close(b.end)
	<-j.Done()
	check(t, s.Remove(testContext(t), "disk"))
	s.Cut("disk") // no effect
}

// While a server process is stopped, the kernel can send the requests in the socket again on another connection. When
// it continues, it must not carry out the old ones, although none of its own requests was slow.
func TestResentWhileServerStopped(t *testing.T) {
	for _, cut := range []bool{true, false} {
		s, m := kernelServer(t)
		ours, theirs := socketPair(t)
		theirs.Write(rawRequest(nbdproto.CmdWrite, 1, 0, 4, []byte("late")))
		want := "late"
		if cut {
			theirs.(*net.UnixConn).CloseRead()
			theirs.(*net.UnixConn).CloseWrite()
			want = "\x00\x00\x00\x00"
		}
		j, err := s.ServeKernel(ours, "disk", nil)
		if err != nil {
			t.Fatal(err)
		}
		if cut {
			<-j.Done()
		} else {
			awaitReply(t, theirs)
		}
		if got := content(t, m, 0, 4); got != want {
			t.Errorf("shut down by the client: %v; content %q, want %q", cut, got, want)
		}
	}
}

// HandOver hands over a client with an idle or busy connection at any point of the request stream, also in the middle
// of a request. The next server continues there.
func TestHandOver(t *testing.T) {
	write := rawRequest(nbdproto.CmdWrite, 42, 8, 6, []byte("planet"))
	for _, cut := range []int{0, 1, nbdproto.RequestSize - 1, nbdproto.RequestSize, nbdproto.RequestSize + 3} {
		for _, idle := range []bool{false, true} {
			s, _ := kernelServer(t)
			ours, theirs := socketPair(t)
			j, err := s.ServeKernel(ours, "disk", nil)
			if err != nil {
				t.Fatal(err)
			}
			theirs.Write(rawRequest(nbdproto.CmdFlush, 1, 0, 0, nil))
			awaitReply(t, theirs)
			theirs.Write(write[:cut])
			if idle {
				awaitIdle(t, s)
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			handed := s.HandOver(ctx, "disk")
			cancel()
			if len(handed) != 1 {
				t.Fatalf("after %d bytes of a request: %d clients handed over, want 1 (%v)", cut, len(handed), j.Err())
			}
			theirs.Write(write[cut:])
			next, m := kernelServer(t)
			nc, err := net.FileConn(handed[0].Socket)
			handed[0].Socket.Close()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := next.ServeKernel(nc, "disk", handed[0].Received); err != nil {
				t.Fatal(err)
			}
			if h := awaitReply(t, theirs); h != 42 || content(t, m, 8, 6) != "planet" {
				t.Errorf("after %d bytes of a request: reply to %d, content %q; want 42, planet", cut, h, content(t, m, 8, 6))
			}
			if got := content(t, m, 0, 4); got != "\x00\x00\x00\x00" {
				t.Errorf("after %d bytes of a request: unexpected write at 0: %q", cut, got)
			}
			s.Close()
			next.Close()
		}
	}
}

// awaitIdle waits until the only connection has no request and waits in the poller.
func awaitIdle(t testing.TB, s *Server) {
	t.Helper()
	testutil.WaitFor(t, timeout, "idle connection", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		for c := range s.conns {
			c.stopMu.Lock()
			w, ok := c.wire.(*sockWire)
			c.stopMu.Unlock()
			return ok && w.idle.Load()
		}
		return false
	})
}
