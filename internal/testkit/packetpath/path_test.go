package packetpath

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// serve sends data to each client of a host, and returns the address.
func serve(t *testing.T, h *Host, data []byte) string {
	l, err := h.Listen()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write(data) // the client checks it
			c.Close()
		}
	}()
	return l.Addr().String()
}

func wantData(t *testing.T, h *Host, addr string, want []byte) {
	t.Helper()
	c, err := h.Dial(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	got, err := io.ReadAll(c)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("got %d bytes and %v, want the %d that were sent", len(got), err, len(want))
	}
}

func TestShapeAppliesBetweenSites(t *testing.T) {
	l, hosts := ForTest(t, East, East, West)
	data := make([]byte, 2<<20)
	rand.Read(data)
	addr := serve(t, hosts[0], data)
	l.Set(Shape{RoundTrip: 2 * time.Millisecond, Rate: 40 * Mbit, Loss: 0.02})
	wantData(t, hosts[1], addr, data)
	if got := l.Carried(East, West); got != (Counts{}) {
		t.Errorf("a copy within a site has crossed the line: %+v", got)
	}
	begin := time.Now()
	wantData(t, hosts[2], addr, data)
	took := time.Since(begin)
	got := l.Carried(East, West)
	if took < 400*time.Millisecond || got.Bytes < int64(len(data)) || got.Lost == 0 {
		t.Errorf("2 MiB at 5 MB/s with loss took %v: %+v", took, got)
	}
}

func TestOutages(t *testing.T) {
	l, hosts := ForTest(t, East, West)
	data := []byte("data")
	east := serve(t, hosts[0], data)
	west := serve(t, hosts[1], data)
	wantNoAnswer := func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := hosts[1].Dial(ctx, "tcp", east); err == nil {
			t.Error("the west has reached the east")
		}
	}
	l.Stall(East, West)
	wantNoAnswer()
	l.Resume()
	wantData(t, hosts[1], east, data)
	l.BlockCalls(West, East)
	wantNoAnswer()
	wantData(t, hosts[0], west, data)
}

func TestProgramEntersHost(t *testing.T) {
	_, hosts := ForTest(t, East)
	line := append(hosts[0].Enter(), "ip", "route")
	out, err := exec.Command(line[0], line[1:]...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "congctl lock cubic") {
		t.Errorf("routes of the host: %v\n%s", err, out)
	}
}

// A policer drops what a competitor sends beyond the rate, and delays nothing.
func TestPolicerLimitsCompetitor(t *testing.T) {
	const amount, rate = 1 << 20, 40 * Mbit
	l, _ := ForTest(t, East)
	l.Set(Shape{RoundTrip: 2 * time.Millisecond, Rate: rate, Burst: 10 * time.Millisecond})
	begin := time.Now()
	c, err := l.Compete(t.Context(), East, West)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	testutil.WaitFor(t, time.Minute, "the policer drops packets", func() bool { return c.Received() >= amount && l.Carried(East, West).Dropped() > 0 })
	got := l.Carried(East, West)
	allowed := int64((time.Since(begin) + 11*time.Millisecond).Seconds() * rate)
	if got.Bytes > allowed || got.LongestWait != 0 {
		t.Errorf("want at most %d bytes, and no wait: %+v", allowed, got)
	}
}
