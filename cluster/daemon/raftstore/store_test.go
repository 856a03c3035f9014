package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// fileOf returns a file with one sector for each serial. 0 is a damaged one.
func fileOf(serials ...uint64) (content []byte) {
	for _, serial := range serials {
		b := make([]byte, sector)
		copy(b, frame{greeting: greeting{ID: 1, Serials: map[uint64]uint64{1: serial}}, raft: &pb.Message{Term: &serial}}.encode())
		if serial == 0 {
			b[headerSize]++
		}
		content = append(content, b...)
	}
	return content
}

func withChecksum(b []byte) []byte {
	if b = slices.Clone(b); len(b) >= headerSize {
		binary.LittleEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	}
	return b
}

func TestScan(t *testing.T) {
	for name, c := range map[string]struct {
		file   []byte
		frames int
	}{
		"older frames follow": {fileOf(7, 8, 3, 4), 2},
		"torn end":            {fileOf(7, 8, 0, 4), 2},
		"damaged middle":      {fileOf(7, 0, 9, 10), 0},
		"damaged base":        {fileOf(0, 8, 9), 0},
	} {
		if chain, _, _, err := scan(c.file); err != nil || len(chain) != c.frames {
			t.Errorf("%s: %d frames, want %d: %v", name, len(chain), c.frames, err)
		}
	}
	later := frame{}.encode()
	later[8]++
	if _, _, _, err := scan(withChecksum(later)); !errors.Is(err, errVersion) {
		t.Errorf("a later version: %v", err)
	}
}

// The file has one key in its snapshot, and one in its log.
func TestStoreOfVersion1(t *testing.T) {
	content, err := os.ReadFile("testdata/store-1")
	frames, _, _, scanErr := scan(content)
	var r replica
	if err := errors.Join(err, scanErr, r.load(frames...)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.takeReady(); err != nil || len(r.table.Nodes) != 3 ||
		string(r.table.Entries["k"].Value) != "v" || string(r.table.Entries["l"].Value) != "w" {
		t.Errorf("%+v: %v", r.table, err)
	}
}

func FuzzDecoders(f *testing.F) {
	f.Add(fileOf(1, 2))
	f.Add(frame{Call: &call{Start: 1, Number: 1, Changes: []Entry{someEntry}}, Answer: &answer{}, raft: &pb.Message{To: new(firstIndex)}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _, _, _ = scan(b)
		got, _, err := readFrame(bytes.NewReader(withChecksum(b)))
		if err != nil {
			return
		}
		if state := newTable(); got.Call != nil {
			state.apply(got.Call)
			state.answer(got.Call)
		}
		if again, _, err := readFrame(bytes.NewReader(got.encode())); err != nil || !bytes.Equal(again.encode(), got.encode()) {
			t.Errorf("%+v becomes %+v: %v", got, again, err)
		}
	})
}
