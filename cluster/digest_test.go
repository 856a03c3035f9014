package cluster

import (
	"context"
	"hash/maphash"
	"os"
	"testing"

	"mars/internal/sys/nbdclient"
)

// digest identifies a content within this process. Tests poll the digests of whole disks, so a cryptographic hash would
// take more time than the nodes.
type digest uint64

var digestSeed = maphash.MakeSeed()

func digestOf(content []byte) digest { return digest(maphash.Bytes(digestSeed, content)) }

// readDigest returns the digest of the first size bytes that read provides.
func readDigest(t *testing.T, read func(p []byte, off int64) error) digest {
	t.Helper()
	var hash maphash.Hash
	hash.SetSeed(digestSeed)
	buf := make([]byte, 256<<10)
	for off := int64(0); off < size; off += int64(len(buf)) {
		if err := read(buf, off); err != nil {
			t.Fatalf("read at %d: %v", off, err)
		}
		hash.Write(buf)
	}
	return digest(hash.Sum64())
}

// diskSum returns the digest of the node's disk.
func (n *testNode) diskSum() digest {
	n.t.Helper()
	disk, err := os.Open(n.disk)
	if err != nil {
		n.t.Fatal(err)
	}
	defer disk.Close()
	return readDigest(n.t, func(p []byte, off int64) error {
		_, err := disk.ReadAt(p, off)
		return err
	})
}

// contentSum returns the digest of the device that a client has opened.
func contentSum(t *testing.T, c *nbdclient.Client) digest {
	t.Helper()
	return readDigest(t, func(p []byte, off int64) error { return c.Read(context.Background(), p, off) })
}
