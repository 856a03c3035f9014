package disk

import (
	"testing"

	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/inplace"
	"mars/internal/testkit/testutil"
)

func TestLocateOnVolumes(t *testing.T) {
	const size = 2 * minSize
	_, d := cycleOnFile(t, testutil.Tmpfs(t), size, 0)
	_, wal := cycleOnFile(t, testutil.Tmpfs(t), size, 0)
	layout := volume.Layout{{Len: size}, {Volume: "wal", Len: size}, {Hole: true, Len: size}}
	_, err := d.Map(layout, layout.Size(), map[string]*Disk{"wal": wal})
	must(t, err)
	for off, want := range map[int64]inplace.Place{
		1:          {File: d.first, Off: 1},
		size + 1:   {File: wal.first, Off: 1},
		size - 1:   {},
		2*size - 1: {},
		2 * size:   {},
		3 * size:   {},
	} {
		if got, ok := d.Locate(extent.Range{Off: off, Len: 2}); got != want || ok != (want.File != nil) {
			t.Errorf("the place of %d is %v (%v), want %v", off, got, ok, want)
		}
	}
}
