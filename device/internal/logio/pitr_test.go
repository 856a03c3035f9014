package logio

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// An index that is filled from log files up to a position shows the device as it was there, without an engine.
func TestReadPastState(t *testing.T) {
	const size = 64 << 10
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	chain, err := logfile.OpenChain(vfs.OS, t.TempDir())
	must(err)
	defer chain.Close()
	base := bytes.Repeat([]byte{0xee}, size)
	image, window := bytes.Clone(base), map[logfile.Position][]byte{}
	r := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	first, second := logfile.Name{Seq: 1, Host: "a"}, logfile.Name{Seq: 2, Host: "a"}
	for _, name := range []logfile.Name{first, second} {
		w, err := chain.Create(name, logfile.WriterOptions{})
		must(err)
		for i := range 30 {
			n := 1 + r.Int64N(9000)
			off := r.Int64N(size - n)
			entry := logfile.Entry{Pos: off, Code: logfile.CodeWrite, Data: image[off : off+n]}
			for j := range entry.Data {
				entry.Data[j] = byte(r.Uint32())
			}
			if i%5 == 4 {
				clear(entry.Data)
				entry.Code, entry.Data = logfile.CodeDiscard, logfile.RangePayload(n)
			}
			_, err = w.Append([]logfile.Entry{entry})
			must(err)
			window[logfile.Position{Log: name, Offset: w.End()}] = bytes.Clone(image)
		}
		_, err = w.Finish()
		must(errors.Join(err, w.Close()))
	}
	for at, want := range window {
		device := Reader{Index: extent.NewIndex(logfile.Position{Log: first}, extent.Limits{}), Logs: Logs{Chain: chain}, Base: bytes.NewReader(base)}
		must(device.Logs.Fill(t.Context(), device.Index, at, size, func(logfile.Name) (logfile.Name, error) { return second, nil }))
		got := make([]byte, size)
		must(device.ReadAt(t.Context(), got, 0))
		if end := device.Index.End(); end != at || !bytes.Equal(got, want) {
			t.Errorf("the index up to %v ends at %v, or shows another state", at, end)
		}
	}
}
