package signature

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadsWhatProgramsWrite(t *testing.T) {
	const size = 320 << 20
	for command, want := range map[string]Content{
		"true":                              {},
		"mkfs.ext4 -L books -b 4096 DISK":   {Kind: "an ext2/3/4 file system", Label: "books", Size: size},
		"mkfs.ext2 -b 1024 DISK 8M":         {Kind: "an ext2/3/4 file system", Size: 8 << 20},
		"mkfs.xfs -L books DISK":            {Kind: "an XFS file system", Label: "books", Size: size},
		"mkfs.btrfs -L books DISK":          {Kind: "a Btrfs file system", Label: "books", Size: size},
		"mkswap DISK":                       {Kind: "a swap area"},
		"sfdisk --no-tell-kernel DISK":      {Kind: "a partition table", Size: size},
		"qemu-img create -f qcow2 DISK 64M": {Kind: "a qcow2 image", Image: true},
		"qemu-img create -f vmdk DISK 64M":  {Kind: "a VMDK image", Image: true},
		"qemu-img create -f vhdx DISK 64M":  {Kind: "a VHDX image", Image: true},
	} {
		t.Run(command, func(t *testing.T) {
			f, err := os.Create(filepath.Join(t.TempDir(), "DISK"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := f.Truncate(size); err != nil {
				t.Fatal(err)
			}
			words := strings.Fields(command)
			cmd := exec.Command(words[0], words[1:]...)
			if cmd.Err != nil {
				t.Skip(cmd.Err)
			}
			cmd.Dir, cmd.Stdin = filepath.Dir(f.Name()), strings.NewReader("label: gpt\n")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			got := Read(f)
			isFormatted := want.Kind != "" && !want.Image
			if hasID := strings.Trim(got.ID, "0") != ""; hasID != isFormatted {
				t.Errorf("the ID is %q", got.ID)
			}
			want.ID = got.ID // it is random
			if got != want {
				t.Errorf("got %#v, want %#v", got, want)
			}
		})
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte("XFSB\xff"))
	f.Fuzz(func(_ *testing.T, disk []byte) { Read(bytes.NewReader(disk)) })
}
