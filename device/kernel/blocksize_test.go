package kernel

import (
	"encoding/binary"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// patch is a piece of disk content at an offset.
type patch struct {
	off  int
	data string
}

func le16(v uint16) string { return string(binary.LittleEndian.AppendUint16(nil, v)) }
func le32(v uint32) string { return string(binary.LittleEndian.AppendUint32(nil, v)) }
func be16(v uint16) string { return string(binary.BigEndian.AppendUint16(nil, v)) }

// The block size of a device fits the partition table, file system or other content on it.
func TestBlockSize(t *testing.T) {
	const size = 64 << 20
	partition := func(start, length uint32) string {
		return "\x00\x00\x00\x00\x83\x00\x00\x00" + le32(start) + le32(length)
	}
	for _, tc := range []struct {
		name string
		head []patch
		size int64
		want int64
	}{
		{"empty", nil, size, 4096},
		{"empty, odd size", nil, size + 512, 512},
		{"unknown", []patch{{3000, "x"}}, size, 512},
		{"XFS, 512", []patch{{0, "XFSB"}, {102, be16(512)}}, size, 512},
		{"XFS, 4096", []patch{{0, "XFSB"}, {102, be16(4096)}}, size, 4096},
		{"ext4, 1024", []patch{{1024 + 56, le16(0xef53)}, {1024 + 24, le32(0)}}, size, 512},
		{"ext4, 4096", []patch{{1024 + 56, le16(0xef53)}, {1024 + 24, le32(2)}}, size, 4096},
		{"ext4, nonsense", []patch{{1024 + 56, le16(0xef53)}, {1024 + 24, le32(1 << 31)}}, size, 512},
		{"btrfs, 4096", []patch{{65536 + 64, "_BHRfS_M"}, {65536 + 0x90, le32(4096)}}, size, 4096},
		{"swap", []patch{{4086, "SWAPSPACE2"}}, size, 4096},
		{"LUKS1", []patch{{0, "LUKS\xba\xbe"}, {6, be16(1)}}, size, 512},
		{"LUKS2, 512", []patch{{0, "LUKS\xba\xbe"}, {6, be16(2)}, {4096, `{"segments":{"0":{"sector_size":512}}}`}}, size, 512},
		{"LUKS2, 4096", []patch{{0, "LUKS\xba\xbe"}, {6, be16(2)}, {4096, `{"segments":{"0":{"sector_size":4096}}}`}}, size, 4096},
		{"LVM", []patch{{512, "LABELONE"}}, size, 512},
		{"GPT, 512", []patch{{510, le16(0xaa55)}, {512, "EFI PART"}}, size, 512},
		{"GPT, 4096", []patch{{510, le16(0xaa55)}, {4096, "EFI PART"}}, size, 4096},
		{"DOS partitions, 512", []patch{{446, partition(2048, size/512-2048)}, {510, le16(0xaa55)}}, size, 512},
		{"DOS partitions, 4096", []patch{{446, partition(256, size/4096-256)}, {510, le16(0xaa55)}}, size, 4096},
		{"boot sector without partitions", []patch{{510, le16(0xaa55)}}, size, 512},
		{"FAT, 512", []patch{{11, le16(512)}, {82, "FAT32   "}, {510, le16(0xaa55)}}, size, 512},
		{"FAT, 4096", []patch{{11, le16(4096)}, {82, "FAT32   "}, {510, le16(0xaa55)}}, size, 4096},
	} {
		head := make([]byte, ProbeSize)
		for _, p := range tc.head {
			copy(head[p.off:], p.data)
		}
		if got, why := blockSize(head, tc.size); got != tc.want || why == "" {
			t.Errorf("%s: %d because of %q, want %d", tc.name, got, why, tc.want)
		}
		// A block size that is stored with the resource has priority over the content.
		spec := Spec{BlockSize: SmallBlock, Head: func([]byte) error { return errFake }}
		if got, err := (Config{}).blockSize(&spec, tc.size, slog.New(slog.DiscardHandler)); got != SmallBlock || err != nil {
			t.Errorf("%s: %d, %v for a resource with blocks of 512 bytes", tc.name, got, err)
		}
	}
}

// A partition table can be used only with the block size that it was made for. File systems can also be used with a
// smaller one.
func TestUsableWith(t *testing.T) {
	for _, tc := range []struct {
		patch
		usable string // with blocks of 512, 1024 and 4096 bytes
	}{
		{patch{}, "yyy"},
		{patch{512, "EFI PART"}, "ynn"},
		{patch{4096, "EFI PART"}, "nny"},
		{patch{1024 + 56, le16(0xef53)}, "yyn"}, // ext4 with blocks of 1024 bytes
		{patch{4086, "SWAPSPACE2"}, "yyy"},
	} {
		head := make([]byte, ProbeSize)
		copy(head[tc.off:], tc.data)
		c, got := ContentOf(head, 64<<20), ""
		for _, block := range []int64{512, 1024, 4096} {
			got += map[bool]string{true: "y", false: "n"}[c.UsableWith(block)]
		}
		if got != tc.usable {
			t.Errorf("%s: %s, want %s", c, got, tc.usable)
		}
	}
}

// blockSize recognises a file system that mkfs.ext4 of this machine has made.
func TestBlockSizeOfExt4(t *testing.T) {
	mkfs, err := exec.LookPath("mkfs.ext4")
	if err != nil {
		testutil.Missing(t, "mkfs.ext4")
	}
	for unit, want := range map[string]int64{"1024": 512, "4096": 4096} {
		path := filepath.Join(t.TempDir(), "disk")
		if out, err := exec.Command(mkfs, "-q", "-F", "-b", unit, path, "8M").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if got, why := blockSize(b[:ProbeSize], int64(len(b))); got != want || !strings.Contains(why, unit) {
			t.Errorf("block size of ext4 with blocks of %s bytes: %d because of %q, want %d", unit, got, why, want)
		}
	}
}

func FuzzBlockSize(f *testing.F) {
	f.Add([]byte("XFSB"), int64(4096))
	f.Add(make([]byte, 512), int64(512))
	f.Fuzz(func(t *testing.T, head []byte, size int64) {
		if b, why := blockSize(head, size); (b != LargeBlock && b != SmallBlock) || why == "" || (size%LargeBlock != 0 && b != SmallBlock) {
			t.Errorf("%d because of %q", b, why)
		}
	})
}
