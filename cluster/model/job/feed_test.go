package job

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// memory is a Target with the volume wal.
type memory []byte

func (m memory) use(volume string, off, length int64, visit func([]byte)) error {
	if volume != "wal" || off < 0 || length < 0 || length > int64(len(m))-off {
		return errors.New("no such range")
	}
	visit(m[off:][:length])
	return nil
}

func (m memory) Read(volume string, p []byte, off int64) error {
	return m.use(volume, off, int64(len(p)), func(b []byte) { copy(p, b) })
}

func (m memory) Write(volume string, p []byte, off int64) error {
	return m.use(volume, off, int64(len(p)), func(b []byte) { copy(b, p) })
}

func (m memory) Zero(volume string, off, length int64) error {
	return m.use(volume, off, length, func(b []byte) { clear(b) })
}

func (memory) Progress(_, _ int64) error { return nil }

func TestReadFollowsWrites(t *testing.T) {
	near, far := net.Pipe()
	want, served := bytes.Repeat([]byte("abc"), maxFeedData), make(chan bool, 1)
	go func() {
		defer far.Close()
		served <- GreetsAsFeed(far, "T") && ServeFeed(far, make(memory, 4*maxFeedData)) == nil
	}()
	c := NewFeedClient(near, "T", time.Hour)
	v, got := c.Volume("wal"), make([]byte, len(want))
	_, written := v.WriteAt(want, 7)
	zeroed := v.Zero(9, 5)
	_, read := v.ReadAt(got, 7)
	clear(want[2:7])
	if err := cmp.Or(written, zeroed, read, c.End()); err != nil || !<-served || !bytes.Equal(got, want) {
		t.Errorf("the content has not come back: %v", err)
	}
	if GreetsAsFeed(strings.NewReader(greeting("U")), "T") {
		t.Error("another token is accepted")
	}
}

var stream = slices.Concat(header(kindWrite, "wal", 1, 2), []byte("ee"), header(kindRead, "wal", 0, 4), header(kindEnd, "", 0, 0))

func serveBytes(b []byte) error {
	return ServeFeed(struct {
		io.Reader
		io.Writer
	}{bytes.NewReader(b), io.Discard}, make(memory, 16))
}

func TestCutStreamIsIncomplete(t *testing.T) {
	for n := range len(stream) + 1 {
		if err := serveBytes(stream[:n]); (err == nil) != (n == len(stream)) {
			t.Errorf("%d of %d bytes: %v", n, len(stream), err)
		}
	}
}

func FuzzServe(f *testing.F) {
	f.Add(stream)
	f.Add(header(kindRead, "wal", 0, -1))
	f.Add(header(kindWrite, "wal", 0, maxFeedData+1))
	f.Fuzz(func(t *testing.T, b []byte) {
		if serveBytes(b) == nil && !slices.Contains(b, kindEnd) {
			t.Error("a stream without an end is complete")
		}
	})
}
