package netpath

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func encoded(position uint64, data string) []byte {
	return segment{position: position, data: []byte(data)}.encode()
}

// readAll reads a bundle of two substreams, whose writer asks for many.
func readAll(ctx context.Context, first, second []byte) (string, error) {
	further := make(chan []byte, 1)
	further <- second
	close(further)
	ask := segment{substreams: 1 << 30}.encode()
	r := NewBundleReader(ctx, bytes.NewReader(append(ask, first...)), 3, time.Minute, func(context.Context) (io.ReadCloser, error) {
		content, ok := <-further
		if !ok {
			return nil, errors.New("refused")
		}
		return io.NopCloser(bytes.NewReader(content)), nil
	})
	defer r.Close()
	got, err := io.ReadAll(r)
	return string(got), err
}

func TestReader(t *testing.T) {
	for name, c := range map[string]struct {
		first, second []byte
		want          string
		err           error
	}{
		"in turns": {slices.Concat(encoded(2, "c"), encoded(4, "e")), slices.Concat(encoded(0, "ab"), encoded(3, "d")), "abcde", io.ErrUnexpectedEOF},
		"gap":      {encoded(0, "ab"), encoded(3, "d"), "ab", io.ErrUnexpectedEOF},
		"overlap":  {encoded(0, "ab"), encoded(1, "bc"), "ab", ErrMalformedBundle},
		"cut":      {encoded(0, "ab")[:headerSize+1], nil, "", io.ErrUnexpectedEOF},
		"too long": {segment{data: make([]byte, maxSegment+1)}.encode(), nil, "", ErrMalformedBundle},
	} {
		got, err := readAll(t.Context(), c.first, c.second)
		if got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %q and %v, want %q and %v", name, got, err, c.want, c.err)
		}
	}
}

// A substream that has the next segment may be slow, but must not stall.
func TestStallWaitsWhileBytesMove(t *testing.T) {
	for pause, want := range map[time.Duration]error{2 * time.Second: nil, 4 * time.Second: os.ErrDeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			slow, feed := io.Pipe()
			go func() {
				defer feed.Close()
				for one := range slices.Chunk(encoded(0, "a"), 1) {
					time.Sleep(pause) // fake time
					feed.Write(one)
				}
			}()
			first := bytes.NewReader(segment{position: 1, substreams: 2, data: []byte("b")}.encode())
			r := NewBundleReader(t.Context(), first, 2, 3*time.Second, func(context.Context) (io.ReadCloser, error) { return slow, nil })
			defer r.Close()
			if _, err := io.ReadFull(r, make([]byte, 2)); !errors.Is(err, want) {
				t.Errorf("a byte every %v: %v, want %v", pause, err, want)
			}
		})
	}
}

func FuzzReader(f *testing.F) {
	f.Add(encoded(0, "ab"), encoded(2, "c"))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		got, err := readAll(t.Context(), first, second)
		if err == nil || len(got) > len(first)+len(second) {
			t.Errorf("%d bytes and %v", len(got), err)
		}
	})
}
