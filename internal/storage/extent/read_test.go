package extent

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"mars/internal/format/logrecord"
)

// loggedWrite returns a log with one write, and its extent.
func loggedWrite(pos int64, data []byte) ([]byte, Extent) {
	var b logrecord.Batch
	entry := logrecord.Entry{Pos: pos, Code: logrecord.CodeWrite, Data: data}
	b.Reserve(logrecord.ArenaNeed(&entry, logrecord.MaxPayload))
	b.Add([]logrecord.Entry{entry}, logrecord.MaxPayload, time.Unix(1, 0))
	return bytes.Join(b.Vectors(), nil), placedExtent(&b.Placed[0])
}

func readFrom(log []byte, x *Extent, p []byte) error {
	return x.Read(p, logrecord.Name{Seq: 1, Host: "a"}, logrecord.Compat, func(record []byte, off int64) error {
		copy(record, log[off:])
		return nil
	})
}

// A read of a part of a record notices each flipped bit, and a record for another place.
func TestReadChecksRecord(t *testing.T) {
	data := []byte("the payload of a record")
	log, x := loggedWrite(100, data)
	x.cutFront(104)
	got := make([]byte, 7)
	if err := readFrom(log, &x, got); err != nil || string(got) != "payload" {
		t.Fatalf("got %q, %v", got, err)
	}
	other, _ := loggedWrite(200, data)
	wrong := [][]byte{other}
	for bit := range 8 * len(log) {
		flipped := bytes.Clone(log)
		flipped[bit/8] ^= 1 << (bit % 8)
		wrong = append(wrong, flipped)
	}
	for i, log := range wrong {
		if err := readFrom(log, &x, got); !errors.As(err, new(*logrecord.CorruptError)) {
			t.Errorf("damage %d gives %v", i, err)
		}
	}
}

func BenchmarkRead(b *testing.B) {
	for _, size := range []int{4096, logrecord.MaxPayload} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			p := make([]byte, size)
			log, x := loggedWrite(0, p)
			b.SetBytes(int64(size))
			for b.Loop() {
				if err := readFrom(log, &x, p); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
