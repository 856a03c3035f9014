package nbd

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A connection polls for the next request without sleeping only while requests follow each other quickly.
func TestSpinner(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fds[0])
	defer unix.Close(fds[1])
	var s spinner
	buf := make([]byte, 8)
	receive := func(want bool) {
		t.Helper()
		if _, err := unix.Write(fds[1], []byte("request!")); err != nil {
			t.Fatal(err)
		}
		n, ok := s.receive(fds[0], buf, 2)
		if ok != want || (ok && n != len(buf)) {
			t.Errorf("after %d quick waits: %d bytes received by polling, %v; want %v", s.quick, n, ok, want)
		}
		if !ok {
			if _, err := unix.Read(fds[0], buf); err != nil {
				t.Fatal(err)
			}
		}
	}
	for range spinAfter {
		receive(false)
		s.recordWait(quickWait / 2)
	}
	receive(true)
	if _, ok := s.receive(fds[0], buf, 0); ok || s.quick != spinAfter+spinMisses {
		t.Error("it polled although no processor is free for that")
	}
	for range spinMisses + 1 {
		if n, ok := s.receive(fds[0], buf, 2); ok {
			t.Errorf("received %d bytes although none were sent", n)
		}
	}
	receive(false)
	s.recordWait(quickWait / 2)
	receive(true)
	s.recordWait(time.Second)
	receive(false)
	if spinners.Load() != 0 {
		t.Errorf("%d connections are still polling, want 0", spinners.Load())
	}
}
