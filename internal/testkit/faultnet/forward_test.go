package faultnet

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"mars/internal/testkit/testutil"
)

const hostA, hostB = "10.0.0.1", "10.0.0.2"

// forwarded starts a service behind a forwarder. The channel returns the connections that the service accepts.
func forwarded(t *testing.T, n *Network) (f *Forwarder, ends chan *net.TCPConn) {
	t.Helper()
	ignore := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, ignore) })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ends = make(chan *net.TCPConn, 100)
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			ends <- c.(*net.TCPConn)
		}
	})
	f, err = n.Forward(hostA, hostB, "127.0.0.1:0", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		f.Close()
		l.Close()
		accepting.Wait()
		if n.Streams() != 0 || f.Streams() != 0 {
			t.Errorf("%d streams of the network and %d of the forwarder are left", n.Streams(), f.Streams())
		}
	})
	return f, ends
}

func dialForwarder(t *testing.T, f *Forwarder) *net.TCPConn {
	t.Helper()
	c, err := net.Dial("tcp", f.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.(*net.TCPConn)
}

// On a link without faults the forwarder transfers all bytes in both directions, also when one direction is closed
// first.
func TestForward(t *testing.T) {
	n := New(1)
	n.SetAll(Link{Delay: 5 * time.Millisecond, Jitter: 10 * time.Millisecond})
	f, ends := forwarded(t, n)
	near := dialForwarder(t, f)
	far := <-ends
	defer far.Close()
	sent := bytes.Repeat([]byte("0123456789abcdef"), 100_000)
	for _, d := range []struct{ from, to *net.TCPConn }{{near, far}, {far, near}} {
		go func() { d.from.Write(sent); d.from.CloseWrite() }()
		got, err := io.ReadAll(d.to)
		if err != nil || sha256.Sum256(got) != sha256.Sum256(sent) {
			t.Fatalf("%d of %d bytes, %v", len(got), len(sent), err)
		}
	}
	testutil.WaitFor(t, testutil.Timeout, "the stream has ended", func() bool { return f.Streams() == 0 && n.Streams() == 0 })
}

// All streams of a link share its rate.
func TestForwardRate(t *testing.T) {
	n := New(1)
	const rate, streams, size = 1 << 20, 4, 128 << 10
	n.SetLink(hostA, hostB, Link{Rate: rate})
	f, ends := forwarded(t, n)
	begin := time.Now()
	var wg sync.WaitGroup
	for range streams {
		near := dialForwarder(t, f)
		wg.Go(func() { near.Write(make([]byte, size)); near.CloseWrite() })
		wg.Go(func() {
			far := <-ends
			defer far.Close()
			if k, err := io.Copy(io.Discard, far); k != size || err != nil {
				t.Errorf("%d bytes, %v", k, err)
			}
		})
	}
	wg.Wait()
	if took, least := time.Since(begin), time.Duration(streams*size)*time.Second/rate; took < least {
		t.Errorf("%d bytes took %v, want at least %v", streams*size, took, least)
	}
}

// On a link with Hold the forwarder accepts connections and forwards nothing. After healing all data arrives.
func TestForwardHold(t *testing.T) {
	n := New(1)
	f, ends := forwarded(t, n)
	n.Cut([]string{hostA}, []string{hostB})
	near := dialForwarder(t, f)
	if _, err := near.Write([]byte("held")); err != nil {
		t.Fatal(err)
	}
	near.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := near.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read over a held link: %v, want a timeout", err)
	}
	if len(ends) != 0 {
		t.Fatal("the service got a connection over a held link")
	}
	n.Heal()
	far := <-ends
	defer far.Close()
	got := make([]byte, 4)
	if _, err := io.ReadFull(far, got); err != nil || string(got) != "held" {
		t.Fatalf("after healing: %q, %v; want held", got, err)
	}
}

// Both ends see a broken stream as the error that the link is set to.
func TestForwardBreaks(t *testing.T) {
	for _, c := range []struct {
		name string
		link Link
		want error
		size int
	}{
		{"reset", Link{ResetAfter: 1000}, syscall.ECONNRESET, -1}, // data in flight may be lost
		{"end in the middle", Link{ResetAfter: 1000, Ends: true}, nil, 1000},
		{"refused", Link{Refuse: true}, syscall.ECONNRESET, 0},
		{"lost", Link{Loss: 1}, syscall.ECONNRESET, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := New(1)
			n.SetLink(hostA, hostB, c.link)
			f, ends := forwarded(t, n)
			near, err := net.Dial("tcp", f.listener.Addr().String())
			if err != nil && c.size == 0 {
				return // the reset arrived before the dial returned
			}
			if err != nil {
				t.Fatal(err)
			}
			defer near.Close()
			go near.Write(make([]byte, 5000))
			near.SetReadDeadline(time.Now().Add(10 * time.Second))
			if _, err := near.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("read of the sender on a broken stream: %v", err)
			}
			if c.size == 0 {
				return
			}
			far := <-ends
			defer far.Close()
			far.SetReadDeadline(time.Now().Add(10 * time.Second))
			got, err := io.ReadAll(far)
			if !errors.Is(err, c.want) || (c.size > 0 && len(got) != c.size) || len(got) > 1000 {
				t.Errorf("the receiver got %d bytes and %v, want %d and %v", len(got), err, c.size, c.want)
			}
		})
	}
}

// BreakEvery breaks streams after different numbers of bytes, with the given mean.
func TestBreakEvery(t *testing.T) {
	n := New(3)
	n.SetAll(Link{BreakEvery: 10_000, Ends: true})
	sum, seen := 0, map[int]bool{}
	for range 200 {
		near, far := connect(t, n)
		k, err := near.Write(make([]byte, 100_000))
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Fatalf("wrote %d, %v", k, err)
		}
		got, err := io.ReadAll(far)
		if err != nil || len(got) != k {
			t.Fatalf("read %d of %d, %v", len(got), k, err)
		}
		sum += k
		seen[k] = true
	}
	if mean := sum / 200; mean < 8000 || mean > 12000 || len(seen) < 150 {
		t.Errorf("streams broke after %d bytes on average, after %d different numbers of bytes; want about 10000 and at least 150", mean, len(seen))
	}
}

func TestForwardFlips(t *testing.T) {
	n := New(1)
	n.SetLink(hostB, hostA, Link{FlipEvery: 1000})
	f, ends := forwarded(t, n)
	near := dialForwarder(t, f)
	far := <-ends
	sent := make([]byte, 200_000)
	go func() { far.Write(sent); far.Close() }()
	got, err := io.ReadAll(near)
	if err != nil || len(got) != len(sent) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	if k := flipped(sent, got); k < 100 || k > 400 {
		t.Errorf("%d bits flipped in 200000 bytes, want about one per 1000", k)
	}
}

// Packets are lost, duplicated and reordered as the link is set.
func TestForwardPackets(t *testing.T) {
	ignore := goleak.IgnoreCurrent()
	defer goleak.VerifyNone(t, ignore)
	n := New(5)
	dst, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer dst.Close()
	f, err := n.ForwardPackets(hostA, hostB, "127.0.0.1:0", dst.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	src, err := net.Dial("udp", f.packets.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	// exchange sends 100 packets and waits until want of them have arrived, and those after them.
	exchange := func(l Link, want int) (count map[byte]int, disorder int) {
		n.SetLink(hostA, hostB, l)
		for i := range 100 {
			if _, err := src.Write([]byte{byte(i)}); err != nil {
				t.Fatal(err)
			}
		}
		count = map[byte]int{}
		last := byte(0)
		p := make([]byte, 9)
		for {
			limit := testutil.Timeout
			if len(count) >= want {
				limit = 300 * time.Millisecond
			}
			dst.SetReadDeadline(time.Now().Add(limit))
			k, _, err := dst.ReadFrom(p)
			if err != nil {
				return count, disorder
			}
			if k != 1 {
				t.Fatalf("received a packet of %d bytes, want 1", k)
			}
			count[p[0]]++
			if p[0] < last {
				disorder++
			}
			last = p[0]
		}
	}
	if count, disorder := exchange(Link{}, 100); len(count) != 100 || disorder != 0 {
		t.Errorf("a link without faults delivers %d of 100 packets, %d out of order", len(count), disorder)
	}
	if count, _ := exchange(Link{Loss: 0.5}, 25); len(count) < 25 || len(count) > 75 {
		t.Errorf("%d of 100 packets arrive, want about half", len(count))
	}
	double := 0
	count, disorder := exchange(Link{Duplicate: 0.5, Jitter: 50 * time.Millisecond}, 100)
	for _, c := range count {
		if c == 2 {
			double++
		}
	}
	if len(count) != 100 || double < 25 || double > 75 || disorder == 0 {
		t.Errorf("%d packets, %d of them twice with duplicates 0.5, %d out of order with jitter", len(count), double, disorder)
	}
	if f.Packets() != 300 {
		t.Errorf("%d packets were sent, the forwarder counts %d", 300, f.Packets())
	}
	for _, l := range []Link{{Hold: true}, {Silent: true}} {
		if count, _ := exchange(l, 0); len(count) != 0 {
			t.Errorf("%d packets arrive over %+v, want 0", len(count), l)
		}
	}
}
