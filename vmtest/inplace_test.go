//go:build e2e

package vmtest

import (
	"testing"

	"mars/internal/testkit/testutil"
)

// TestReadsInPlace: the driver gets the right data from reads that miss the page cache. Small ones go in batches of direct
// requests. Large ones are copied, and without checksums they are spliced to the socket of the NBD driver.
func TestReadsInPlace(t *testing.T) {
	testutil.Soak(t)
	n := NewPrimary(t, dataSize)
	const fio = "fio --name=x --filename=" + device + " --size=8M --direct=1 --ioengine=libaio --iodepth=16 --rw=randwrite" +
		" --verify=crc32c --verify_state_save=0 --bs="
	for _, checksums := range []string{"on", "off"} {
		n.Adm("set-checksums", "r0", checksums)
		for _, size := range []string{"4k", "1M"} {
			n.Sh(fio + size + " --do_verify=0")
			n.Adm("consistent", "r0", "--", "/bin/busybox", "true")
			n.Sh("echo 1 > /proc/sys/vm/drop_caches")
			n.Sh(fio + size + " --verify_only")
		}
	}
	n.NoKernelErrors()
}
