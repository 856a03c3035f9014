package diskset

import (
	"maps"
	"slices"
	"testing"

	"mars/internal/format/volume"
)

func TestSplitAndJoin(t *testing.T) {
	l := volume.Layout{{Len: 2}, {Volume: "wal", Len: 3}, {Hole: true, Len: 1}, {Len: 2}}
	disks := Split(l, []byte("abWAL-cd"))
	if want := (Disks{"": []byte("abcd"), "wal": []byte("WAL")}); !maps.EqualFunc(disks, want, slices.Equal) {
		t.Errorf("Split = %q, want %q", disks, want)
	}
	read := func(name string) ([]byte, error) { return disks[name], nil }
	if img, err := Join(l, read); string(img) != "abWAL\x00cd" || err != nil {
		t.Errorf("Join = %q, %v", img, err)
	}
	if _, err := Join(l.Grow("wal", 4), read); err == nil {
		t.Error("Join accepts a disk that is too small")
	}
}
