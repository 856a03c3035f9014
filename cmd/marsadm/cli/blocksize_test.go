package cli

import (
	"os"
	"strings"
	"testing"
)

// set-block-size warns if the partition table on the disk needs blocks of 512 bytes.
func TestBlockSizeOfContent(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	disk := r.link("resource-r0/data-hosta")
	if _, err := os.Stat(disk); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(disk, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("EFI PART"), 512)
	must(t, err)
	must(t, f.Close())
	const back = "to go back: marsadm set-block-size r0 512"
	if res := r.run("set-block-size", "r0", "4096"); res.code != ExitDone || !strings.Contains(res.err, "partition table with blocks of 512 bytes") || !strings.Contains(res.err, back) {
		t.Errorf("exit %d, want a warning with %q: %s", res.code, back, res.err)
	}
	if res := r.run("set-block-size", "r0", "512"); res.code != ExitDone || strings.Contains(res.err, "partition table") {
		t.Errorf("exit %d, want 0 without a warning: %s", res.code, res.err)
	}
}
