package signature

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const mib = 1 << 20

// The file systems are found in the partitions that sfdisk creates.
func TestSuperblocks(t *testing.T) {
	const size = 64 * mib
	type magic struct {
		at   int64
		text string
	}
	extAt := func(start int64) magic { return magic{start + ext + 0x38, extMagic} }
	for name, c := range map[string]struct {
		table  string // the input of sfdisk
		magics []magic
		want   []int64
	}{
		"empty":            {},
		"the whole disk":   {magics: []magic{extAt(0)}, want: []int64{ext}},
		"without a table":  {magics: []magic{extAt(mib), extAt(5 * mib)}, want: []int64{mib + ext}},
		"an old alignment": {"label: dos\n63,8M\n", []magic{extAt(63 * sector)}, []int64{0, 63*sector + ext}},
		"GPT": {
			"label: gpt\n2M,8M\n16M,8M\n32M,8M\n",
			[]magic{extAt(2 * mib), {16 * mib, xfsMagic}, {32*mib + btrfs + 0x40, btrfsMagic}},
			[]int64{0, 2*mib + ext, 16 * mib, 32*mib + btrfs},
		},
		"logical partitions": {
			"label: dos\n2M,8M\n12M,44M,E\n20M,4M\n30M,4M\n40M,4M\n",
			[]magic{extAt(2 * mib), extAt(20 * mib), extAt(30 * mib), extAt(40 * mib)},
			[]int64{0, 2*mib + ext, 20*mib + ext, 30*mib + ext, 40*mib + ext},
		},
		"LVM in a partition": {
			"label: gpt\n4M,32M\n",
			[]magic{{4*mib + sector, "LABELONE"}, extAt(5 * mib)},
			[]int64{0, 4 * mib, 5*mib + ext},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := f.Truncate(size); err != nil {
				t.Fatal(err)
			}
			if c.table != "" {
				partition(t, f.Name(), c.table)
			}
			for _, m := range c.magics {
				if _, err := f.WriteAt([]byte(m.text), m.at); err != nil {
					t.Fatal(err)
				}
			}
			if got := Superblocks(f, size); !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func partition(t *testing.T, path, table string) {
	t.Helper()
	cmd := exec.Command("sfdisk", "--no-tell-kernel", path)
	if cmd.Err != nil {
		t.Skip(cmd.Err)
	}
	cmd.Stdin = strings.NewReader(table)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// A client can write any partition table, also a chain of boot records without an end.
func FuzzSuperblocks(f *testing.F) {
	endless := make([]byte, 2*sector)
	endless[446+4] = 0x05
	copy(endless[sector-2:], bootMagic)
	f.Add(endless)
	huge := bytes.Repeat([]byte{0xff}, 4*sector)
	copy(huge[sector:], gptMagic)
	le.PutUint32(huge[sector+84:], 128)
	f.Add(huge)
	f.Fuzz(func(t *testing.T, disk []byte) {
		size := int64(len(disk))
		for _, off := range Superblocks(bytes.NewReader(disk), size) {
			if off < 0 || off >= size {
				t.Errorf("the offset %d is outside of %d bytes", off, size)
			}
		}
	})
}
