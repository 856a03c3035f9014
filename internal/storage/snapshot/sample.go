package snapshot

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"sync"
)

// This file recognises a disk by digests of some of its blocks. A sample names an address of the resource, which never
// changes its meaning, so samples stay valid when volumes are added, grow or are removed.

// SampleSize is the length of a sampled block, in bytes.
const SampleSize = 4096

// comparedSampleBytes is how many bytes of a digest count. A file need not store more.
const comparedSampleBytes = 12

// Sample is the digest of a block.
type Sample struct {
	Off int64 // in bytes
	Sum [16]byte
}

// SampleOf returns the sample of a block.
func SampleOf(off int64, block []byte) Sample {
	sum := sha256.Sum256(block)
	return Sample{off, [16]byte(sum[:])}
}

// jobs is how many blocks Compare reads at once.
const jobs = 16

// CompareSamples returns how many samples it could compare with a disk, and how many of these differ. read fills a block. It
// returns false if the block cannot be read or its volume is gone: neither proves that this is another disk.
func CompareSamples(samples []Sample, read func(block []byte, off int64) bool) (places, differ int) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for part := range slices.Chunk(samples, len(samples)/jobs+1) {
		wg.Go(func() {
			block := make([]byte, SampleSize)
			for _, s := range part {
				if !read(block, s.Off) {
					continue
				}
				now := SampleOf(s.Off, block)
				mu.Lock()
				places++
				if !bytes.Equal(now.Sum[:comparedSampleBytes], s.Sum[:comparedSampleBytes]) {
					differ++
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return places, differ
}
