package inplace

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFile(t *testing.T, content []byte) *os.File {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	must(t, err)
	t.Cleanup(func() { f.Close() })
	_, err = f.Write(content)
	must(t, err)
	return f
}

// transfer is a Send in the background.
type transfer struct {
	socket int
	peer   *os.File
	result chan error
}

func startTransfer(t *testing.T, f *os.File, off, length, socketFlags int) transfer {
	var pages Pages
	for have := 0; have < length; have = pages.Len() {
		p, err := new(SpliceSource).Read(int(f.Fd()), int64(off+have), length-have)
		must(t, err)
		pages = append(pages, p)
	}
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|socketFlags, 0)
	must(t, err)
	x := transfer{ends[0], os.NewFile(uintptr(ends[1]), "peer"), make(chan error, 1)}
	t.Cleanup(func() {
		pages.Close()
		x.peer.Close()
		unix.Close(x.socket)
	})
	go func() {
		err := pages.Send(x.socket)
		unix.Shutdown(x.socket, unix.SHUT_RDWR)
		x.result <- err
	}()
	return x
}

// awaitQueued waits until the peer could read n bytes.
func (x transfer) awaitQueued(t *testing.T, n int) {
	testutil.WaitFor(t, testutil.Timeout, "bytes in the socket", func() bool {
		queued, err := unix.IoctlGetUint32(int(x.peer.Fd()), unix.SIOCINQ)
		must(t, err)
		return int(queued) >= n
	})
}

func TestSendDeliversRange(t *testing.T) {
	content := make([]byte, 4*capacity)
	rand.NewChaCha8([32]byte{}).Read(content)
	f := newFile(t, content)
	for _, flags := range []int{0, unix.SOCK_NONBLOCK} {
		for off, length := range map[int]int{0: capacity, 1: capacity, 7: 1, 512: 3*capacity + 5} {
			x := startTransfer(t, f, off, length, flags)
			got, err := io.ReadAll(x.peer)
			must(t, errors.Join(err, <-x.result))
			if !bytes.Equal(got, content[off:][:length]) {
				t.Errorf("range %d+%d arrives as %d other bytes", off, length, len(got))
			}
		}
	}
}

// A peer stalls, its socket is shut down, and the file changes. The peer never has all bytes, with a changed one.
func TestSendToStalledPeer(t *testing.T) {
	for _, c := range []struct{ length, early int }{{64 << 10, 0}, {64 << 10, 60 << 10}, {64 << 10, 64<<10 - 1}, {2, 0}} {
		for range testutil.ByTier(3, 100, 1000) {
			old := bytes.Repeat([]byte{1}, c.length)
			f := newFile(t, old)
			t.Run("", func(t *testing.T) {
				x := startTransfer(t, f, 0, c.length, 0)
				got := make([]byte, c.early)
				_, err := io.ReadFull(x.peer, got)
				must(t, err)
				x.awaitQueued(t, max(1, c.length-c.early-1))
				must(t, unix.Shutdown(x.socket, unix.SHUT_RDWR))
				<-x.result
				_, err = f.WriteAt(make([]byte, c.length), 0)
				must(t, err)
				rest, err := io.ReadAll(x.peer)
				must(t, err)
				got = append(got, rest...)
				if len(got) == c.length && !bytes.Equal(got, old) {
					t.Errorf("%+v: the peer has got a write from after the shutdown", c)
				}
			})
		}
	}
}

func TestForcedSendBufferStays(t *testing.T) {
	const forced = 512 << 20 // above net.core.wmem_max
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	must(t, err)
	defer unix.Close(ends[0])
	defer unix.Close(ends[1])
	if err := unix.SetsockoptInt(ends[0], unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, forced); err != nil {
		testutil.Skip(t, "cannot force the size of a send buffer: "+err.Error())
	}
	pipe, err := new(SpliceSource).Read(int(newFile(t, []byte{1}).Fd()), 0, 1)
	must(t, err)
	defer pipe.Close()
	must(t, Pages{pipe}.Send(ends[0]))
	size, err := unix.GetsockoptInt(ends[0], unix.SOL_SOCKET, unix.SO_SNDBUF)
	must(t, err)
	if size != 2*forced {
		t.Errorf("the send buffer has %d bytes, want %d", size, 2*forced)
	}
}

func TestPipesAreLimitedAndReturned(t *testing.T) {
	file := int(newFile(t, []byte{1}).Fd())
	if _, err := new(SpliceSource).Read(file, 0, 2); err != io.ErrUnexpectedEOF {
		t.Errorf("a read beyond the end: %v", err)
	}
	var pages Pages
	for range maxPipes + 1 {
		if p, err := new(SpliceSource).Read(file, 0, 1); err == nil {
			pages = append(pages, p)
		}
	}
	pages.Close()
	if len(pages) > maxPipes || len(openPipes) > 0 {
		t.Errorf("%d pipes were open, and %d still count", len(pages), len(openPipes))
	}
}

var sendMutants = mutants.Group{
	Run:       "^TestSend",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "the last byte does not wait", In: "inplace.awaitReceipt", Old: "setSendBuffer(socket, 0)", New: "return nil; OLD"},
		{Name: "a few bytes count as none", In: "inplace.awaitReceipt", Old: "memory <= 1", New: "OLD || true"},
		{Name: "the last byte is no copy",
			In: "inplace.Pages.Send", Old: "lastByte, err := last.readByte()", New: "return last.send(socket, 1); OLD"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, sendMutants)
}
