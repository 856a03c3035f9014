package faultnet

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"mars/internal/testkit/testutil"
)

func newTestPath(t *testing.T, s Shape) *WAN {
	ignore, l := goleak.IgnoreCurrent(), NewWAN()
	t.Cleanup(func() { l.Close(); goleak.VerifyNone(t, ignore) })
	l.Set(s)
	return l
}

// connectOver connects a client in the east with a server in the west.
func connectOver(t *testing.T, l *WAN) (client, server net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	public, err := l.Expose(West, "127.0.0.1:0", listener.Addr().String())
	if err == nil {
		client, err = net.Dial("tcp", public)
	}
	if err == nil {
		server, err = listener.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

// passNoise sends random bytes, and checks that they arrive.
func passNoise(t *testing.T, from, to net.Conn, size int) {
	want, got := make([]byte, size), make([]byte, size)
	rand.Read(want)
	go from.Write(want)
	if _, err := io.ReadFull(to, got); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes have not arrived intact: %v", size, err)
	}
}

func TestWANCountsRoundTrips(t *testing.T) {
	const roundTrip = 20 * time.Millisecond
	l := newTestPath(t, Shape{RoundTrip: roundTrip})
	var clients, servers [3]net.Conn
	for i := range clients {
		clients[i], servers[i] = connectOver(t, l)
	}
	begin := time.Now()
	for i := range clients {
		passNoise(t, clients[i], servers[i], 1)
		passNoise(t, servers[i], clients[i], 100)
	}
	if got, want := l.Traffic(), (Traffic{3, 303, 100}); got != want || time.Since(begin) < 3*roundTrip {
		t.Errorf("requests in a row: %+v after %v, want %+v", got, time.Since(begin), want)
	}
	l.Reset()
	for i := range clients {
		passNoise(t, clients[i], servers[i], 1)
	}
	for i := range clients {
		passNoise(t, servers[i], clients[i], 4<<20)
	}
	if got := l.Traffic(); got.RoundTrips != 1 || got.Bytes != 3+12<<20 {
		t.Errorf("requests side by side: %+v, want one round trip and 12 MiB", got)
	}
}

func TestWANSharesRate(t *testing.T) {
	const rate, connections = 80 * Mbit, 4
	l := newTestPath(t, Shape{Rate: rate})
	begin := time.Now()
	var transfers sync.WaitGroup
	for range connections {
		client, server := connectOver(t, l)
		transfers.Go(func() { passNoise(t, server, client, rate/4/connections) })
	}
	testutil.WaitFor(t, time.Minute, "all bytes arrive", func() bool {
		if queue := l.wires[West].backlog(); queue > queueTime+connections*pieceTime {
			t.Errorf("the queue is %v long", queue)
		}
		return l.Traffic().Bytes == rate/4
	})
	transfers.Wait()
	if took := time.Since(begin); took < 249*time.Millisecond {
		t.Errorf("the bytes of a quarter of a second took %v", took)
	}
}

func TestWANHoldsOneDirection(t *testing.T) {
	l := newTestPath(t, Shape{RoundTrip: 20 * time.Millisecond})
	client, server := connectOver(t, l)
	l.Hold(West)
	server.Write([]byte("held"))
	server.(*net.TCPConn).CloseWrite()
	passNoise(t, client, server, 1)
	passNoise(t, client, server, 1)
	if got := l.Traffic().Bytes; got != 2 {
		t.Errorf("%d bytes have arrived, want the 2 from the east", got)
	}
	l.Resume()
	if got, err := io.ReadAll(client); string(got) != "held" || err != nil {
		t.Errorf("after Resume: %q, %v", got, err)
	}
}

func TestWANClosesWithBytesInFlight(t *testing.T) {
	l := newTestPath(t, Shape{})
	client, server := connectOver(t, l)
	l.Set(Shape{RoundTrip: time.Hour})
	go server.Write(make([]byte, 2*flowBytes))
	testutil.WaitFor(t, time.Minute, "the window is full", func() bool { return l.Traffic().InFlight >= flowBytes })
	if got := l.Traffic().InFlight; got > flowBytes+maxPiece {
		t.Errorf("%d bytes are on their way", got)
	}
	l.Close()
	if got, _ := io.ReadAll(client); len(got) > 0 {
		t.Errorf("%d bytes have arrived early", len(got))
	}
}
