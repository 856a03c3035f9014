package logfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	"mars/internal/format/logrecord"
)

// bigLog returns a log with records of all sizes and at least size bytes, and its records.
func bigLog(t testing.TB, size int) ([]byte, []testRecord) {
	rng := newRand(20)
	var log []byte
	var recs []testRecord
	for seq := uint32(1); len(log) < size; seq++ {
		n := MaxPayload
		switch seq % 3 {
		case 1:
			n = 1 + rng.IntN(MaxPayload)
		case 2:
			n = 1 + rng.IntN(5000)
		}
		r := sealed(seq, int64(rng.IntN(1<<20)), noise(rng, n))
		log, recs = append(log, r.encode(t)...), append(recs, r)
	}
	return log, recs
}

// Records are read correctly across the chunks in which the file is read.
func TestReaderChunks(t *testing.T) {
	log, recs := bigLog(t, 5*logrecord.BigChunk/2)
	got := mustRead(t, log, ReaderOptions{Mode: Strict, End: -1})
	if len(got) != len(recs) {
		t.Fatalf("%d records, want %d", len(got), len(recs))
	}
	for i, r := range recs {
		r.check(t, got[i])
		if i > 0 && got[i].Offset != got[i-1].End() {
			t.Fatalf("record %d at %d, the one before ended at %d", i, got[i].Offset, got[i-1].End())
		}
	}
}

// stutter returns few bytes at a time. An io.ReaderAt must not do that, but files of some user-space file systems do.
type stutter struct {
	r io.ReaderAt
	n int
}

func (s stutter) ReadAt(p []byte, off int64) (int, error) {
	return s.r.ReadAt(p[:min(len(p), s.n)], off)
}

func TestReaderShortReads(t *testing.T) {
	log, recs := bigLog(t, 300_000)
	r := NewReader(stutter{bytes.NewReader(log), 777}, int64(len(log)), testName, ReaderOptions{End: -1})
	for i, want := range recs {
		rec, err := r.Next(t.Context())
		if err != nil {
			t.Fatal(i, err)
		}
		want.check(t, *rec)
	}
	if _, err := r.Next(t.Context()); err != io.EOF {
		t.Error(err)
	}
}

// growing is a file that grows.
type growing struct{ b []byte }

func (g *growing) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(g.b).ReadAt(p, off)
}

// TestReaderExtend reads a log that grows in pieces of random size.
func TestReaderExtend(t *testing.T) {
	log, recs := bigLog(t, 400_000)
	f := &growing{}
	r := NewReader(f, 0, testName, ReaderOptions{Mode: Strict, End: 0})
	rng := newRand(21)
	seen := 0
	for len(f.b) < len(log) {
		f.b = log[:min(len(log), len(f.b)+1+rng.IntN(20000))]
		r.Extend(int64(len(f.b)))
		for {
			rec, err := r.Next(t.Context())
			if err == nil {
				recs[seen].check(t, *rec)
				seen++
				continue
			}
			var torn *TornError
			if (err == io.EOF && r.Offset() != int64(len(f.b))) || (err != io.EOF && !errors.As(err, &torn)) {
				t.Fatalf("stopped at %d of %d bytes: %v", r.Offset(), len(f.b), err)
			}
			break
		}
		if !reflect.ValueOf(r).Elem().FieldByName("chunk").IsNil() {
			t.Fatal("an idle Reader keeps its buffer")
		}
		r.Extend(0) // a smaller value has no effect
	}
	if seen != len(recs) || r.LastSeq() != uint32(seen) {
		t.Errorf("%d records, want %d; last sequence %d", seen, len(recs), r.LastSeq())
	}
}

// Options.End determines where the log ends, whatever length the file has.
func TestReaderEnd(t *testing.T) {
	rng := newRand(22)
	a, b := sealed(1, 0, noise(rng, 512)).encode(t), sealed(2, 512, noise(rng, 512)).encode(t)
	log := append(bytes.Clone(a), b...)
	one := int64(len(a))

	got, err := readAll(t, log, ReaderOptions{End: one})
	if err != io.EOF || len(got) != 1 {
		t.Errorf("end between two records: %d records, %v; want 1, io.EOF", len(got), err)
	}
	_, err = readAll(t, log, ReaderOptions{End: one + 200})
	checkDefect(t, err, wantDefect{true, 11, 10006, -1, one})
	got, err = readAll(t, log, ReaderOptions{End: 0})
	if err != io.EOF || len(got) != 0 {
		t.Errorf("end at 0: %d records, %v; want 0, io.EOF", len(got), err)
	}
	// The file is shorter than the log.
	_, err = readAll(t, log, ReaderOptions{End: 5000})
	checkDefect(t, err, wantDefect{true, 0, 0, -1, int64(len(log))})
	_, err = readAll(t, log[:one+100], ReaderOptions{End: 5000})
	checkDefect(t, err, wantDefect{true, 11, 10006, -1, one})
	// The start is after the end.
	_, err = readAll(t, log, ReaderOptions{Start: 5000, End: -1})
	checkDefect(t, err, wantDefect{false, 0, 0, -1, 5000})
	// The start is not at a record.
	_, err = readAll(t, log, ReaderOptions{Start: 4, End: -1})
	checkDefect(t, err, wantDefect{false, 74, 10013, -1, 4})
}

// A torn record that is completed later can be read by the same Reader, without Extend if the length was known before.
func TestReaderRetries(t *testing.T) {
	log := sealed(1, 0, noise(newRand(23), 512)).encode(t)
	f := &growing{b: log[:300]}
	r := NewReader(f, 300, testName, ReaderOptions{End: int64(len(log))})
	var torn *TornError
	if _, err := r.Next(t.Context()); !errors.As(err, &torn) {
		t.Fatal(err)
	}
	f.b = bytes.Clone(log)
	f.b[100]++
	var corrupt *CorruptError
	if _, err := r.Next(t.Context()); !errors.As(err, &corrupt) {
		t.Fatal(err)
	}
	f.b = log
	if rec, err := r.Next(t.Context()); err != nil || rec.Seq != 1 {
		t.Fatal(err)
	}
}

// Damage before the confirmed durable length is never taken for a torn tail, and damage after it never for damage.
func TestReaderDurable(t *testing.T) {
	rng := newRand(24)
	var log []byte
	var ends []int64
	for i := range 30 {
		log = append(log, sealed(uint32(i+1), 0, noise(rng, 8192)).encode(t)...)
		ends = append(ends, int64(len(log)))
	}
	hole := bytes.Clone(log)
	clear(hole[ends[9]+4096 : ends[9]+8192]) // far from the end of the log; records follow
	for _, c := range []struct {
		log     []byte
		durable int64
		torn    bool
	}{
		{hole, ends[9], true},
		{hole, ends[3], true},
		{hole, 0, true},
		{hole, ends[10], false},
		{hole, ends[29], false},
		{log[:ends[28]+100], ends[28], true},
		{log[:ends[28]+100], ends[29], false},
		{log[:ends[28]], ends[28], true}, // an intact log: see below
	} {
		got, err := readAll(t, c.log, ReaderOptions{Mode: Strict, End: -1, DurableKnown: true, Durable: c.durable})
		if int64(len(c.log)) == ends[28] {
			if err != io.EOF {
				t.Error(err)
			}
			continue
		}
		want := wantDefect{c.torn, 74, 10101, -1, ends[9]}
		if len(got) != 10 {
			want = wantDefect{c.torn, 11, 10006, -1, ends[28]}
		}
		checkDefect(t, err, want)
	}
	// Confirmed bytes are missing completely.
	_, err := readAll(t, log[:ends[28]], ReaderOptions{End: ends[29], DurableKnown: true, Durable: ends[29]})
	checkDefect(t, err, wantDefect{false, 0, 0, -1, ends[28]})
	if !strings.Contains(err.Error(), "confirmed") {
		t.Errorf("the hint does not name the confirmed length: %v", err)
	}
}

// Next returns the cause of a cancelled context, does not move, and works again with another context.
func TestReaderCancel(t *testing.T) {
	log, _ := bigLog(t, 100_000)
	r := NewReader(bytes.NewReader(log), int64(len(log)), testName, ReaderOptions{End: -1})
	cause := errors.New("role changed")
	ctx, cancel := context.WithCancelCause(t.Context())
	if _, err := r.Next(ctx); err != nil {
		t.Fatal(err)
	}
	off := r.Offset()
	cancel(cause)
	_, err := r.Next(ctx)
	if !errors.Is(err, cause) || isDefect(err) || r.Offset() != off {
		t.Errorf("cancelled Next: %v at %d, want %v at %d", err, r.Offset(), cause, off)
	}
	if _, err := r.Next(t.Context()); err != nil {
		t.Errorf("after a cancelled call: %v", err)
	}
}

var errDisk = errors.New("disk on fire")

type failingReader struct {
	r    io.ReaderAt
	fail bool
}

func (f *failingReader) ReadAt(p []byte, off int64) (int, error) {
	if f.fail {
		return 0, errDisk
	}
	return f.r.ReadAt(p, off)
}

// A read error is neither a torn tail nor damage, and the Reader can continue after it.
func TestReaderIOError(t *testing.T) {
	log, recs := bigLog(t, 3*logrecord.BigChunk/2)
	f := &failingReader{r: bytes.NewReader(log)}
	r := NewReader(f, int64(len(log)), testName, ReaderOptions{End: -1})
	seen := 0
	for {
		if seen == 1 {
			f.fail = true
		}
		if _, err := r.Next(t.Context()); err != nil {
			if !errors.Is(err, errDisk) || isDefect(err) || !strings.Contains(err.Error(), testName.String()) {
				t.Fatal(err)
			}
			break
		}
		seen++
	}
	f.fail = false
	for {
		_, err := r.Next(t.Context())
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		seen++
	}
	if seen != len(recs) {
		t.Errorf("%d records, want %d", seen, len(recs))
	}
	_, err := Verify(&failingReader{fail: true}, 1000, testName, Compat)
	if !errors.Is(err, errDisk) {
		t.Errorf("Verify of an unreadable log: %v, want %v", err, errDisk)
	}
}

func TestReaderAllocs(t *testing.T) {
	log, _ := bigLog(t, 2*logrecord.BigChunk)
	r := NewReader(bytes.NewReader(log), int64(len(log)), testName, ReaderOptions{Mode: Strict, End: -1})
	ctx := t.Context()
	if _, err := r.Next(ctx); err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(50, func() {
		if _, err := r.Next(ctx); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations per record, want 0", n)
	}
}
