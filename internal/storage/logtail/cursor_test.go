package logtail

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
)

// encode returns a log with writes of these lengths, and their payloads.
func encode(lengths ...int) (log []byte, payloads [][]byte) {
	var batch logrecord.Batch
	batch.Reserve(testMemory)
	for i, n := range lengths {
		data := randomBytes(byte(i), n)
		payloads = append(payloads, data)
		entry := logrecord.Entry{Pos: int64(i) << 20, Code: logrecord.CodeWrite, Data: data}
		batch.Add([]logrecord.Entry{entry}, logrecord.MaxPayload, time.Now())
	}
	return slices.Concat(batch.Vectors()...), payloads
}

// replay returns the extents of the records of a file, and the error that follows them.
func replay(t *testing.T, tail *Tail, file []byte) (extents []extent.Extent, end error) {
	reader := logrecord.NewReader(bytes.NewReader(file), int64(len(file)), testLog, logrecord.ReaderOptions{End: -1})
	defer reader.Close()
	cursor := tail.Cursor(testLog, reader)
	defer cursor.Close()
	for {
		rec, err := cursor.Next(t.Context())
		if err != nil {
			return extents, err
		}
		x, err := extent.FromRecord(rec, testLog)
		if err != nil {
			t.Fatal(err)
		}
		extents = append(extents, x)
	}
}

// contentOf returns the content of an extent from memory, or nil.
func contentOf(tail *Tail, x extent.Extent) []byte {
	p := make([]byte, x.Len)
	if !tail.ReadExtent(p, testLog, logrecord.Compat, &x) {
		return nil
	}
	return p
}

func flipped(p []byte, at int64) []byte {
	p = bytes.Clone(p)
	p[at] ^= 1
	return p
}

// A border of blocks lies at each byte of a trailer and a header. The file has only zeroes.
func TestCursorNeedsNoFile(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		for shift := range 2 * logrecord.Overhead {
			log, payloads := encode(testBlock-shift, 512, logrecord.MaxPayload, 1, 4096)
			tail.Drop(testLog)
			tail.KeepCopy(testLog, 0, log)
			extents, err := replay(t, tail, make([]byte, len(log)))
			if len(extents) != len(payloads) || err != io.EOF {
				t.Fatalf("shift %d: %d records, then %v", shift, len(extents), err)
			}
			for i, x := range extents {
				if !bytes.Equal(contentOf(tail, x), payloads[i]) {
					t.Fatalf("shift %d: record %d has another content", shift, i)
				}
			}
		}
	})
}

func TestCursorChangesBetweenFileAndMemory(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		log, payloads := encode(slices.Repeat([]int{4096}, 30)...)
		for off := 1000; off+testBlock < len(log); off += 2*testBlock + 1000 {
			tail.KeepCopy(testLog, int64(off), log[off:off+testBlock])
		}
		held := tail.Held(testLog).Bytes()
		if extents, err := replay(t, tail, log); len(extents) != len(payloads) || err != io.EOF {
			t.Errorf("%d records, then %v", len(extents), err)
		}
		wantHeld(t, tail, testLog, held)
	})
}

// The Reader ends at the durable length, although the memory has more.
func TestCursorEndsWithItsReader(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		log, _ := encode(4096, 4096, 4096)
		tail.KeepCopy(testLog, 0, log)
		extents, err := replay(t, tail, make([]byte, 6000))
		if _, torn := errors.AsType[*logrecord.TornError](err); !torn || len(extents) != 1 {
			t.Errorf("%d records, then %v; want one and a torn one", len(extents), err)
		}
	})
}

func TestCursorLetsTheFileDecideAboutDamage(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		log, _ := encode(4096, 4096, 4096)
		damaged := flipped(log, 6000)
		tail.KeepCopy(testLog, 0, damaged)
		if extents, err := replay(t, tail, log); len(extents) != 3 {
			t.Errorf("a sound file: %d records, then %v", len(extents), err)
		}
		wantHeld(t, tail, testLog, 0)
		tail.KeepCopy(testLog, 0, damaged)
		extents, err := replay(t, tail, damaged)
		if _, corrupt := errors.AsType[*logrecord.CorruptError](err); !corrupt || len(extents) != 1 {
			t.Errorf("a damaged file: %d records, then %v", len(extents), err)
		}
	})
}

// The index can refer to records that were fetched again. Only those that a Cursor has passed since go unchecked.
func TestCursorVouchesOnlyForWhatItHasRead(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		log, _ := encode(4096, 4096, 4096)
		extents, _ := replay(t, tail, log)
		tail.KeepCopy(testLog, 0, flipped(log, extents[1].Pos))
		first := extents[0].Record()
		replay(t, tail, log[:first.End()])
		loan := tail.Lend(testLog, 0, int(first.Len))
		defer loan.Return()
		if !loan.checked {
			t.Error("a replayed record needs a second check")
		}
		if contentOf(tail, extents[1]) != nil {
			t.Error("a damaged record was read")
		}
		moved := extents[0]
		moved.Off += 512
		if contentOf(tail, moved) != nil {
			t.Error("the record of another write was read")
		}
	})
}
