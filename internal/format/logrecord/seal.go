package logrecord

import (
	"encoding/binary"
	"hash/crc32"
	"sync"
)

// A record has two checksums of its payload: the original's digest, with a CRC for each slice, and the seal, a CRC of
// the whole record. The seal is derived from the CRCs of the slices, so the payload is read only once.

// recordCRC returns the CRC-32C of an encoded record whose seal word counts as zero, and the CRC32C digest of its
// payload area.
func recordCRC(rec []byte) (crc uint32, areaSum [32]byte) {
	end := len(rec) - TrailerSize
	areaSum, _ = PayloadDigest(DigestCRC32C, rec[HeaderSize:end])
	crc = crc32.Update(0, Castagnoli, rec[:offSeal])
	crc = crc32.Update(crc, Castagnoli, Zeros[:4])
	crc = crc32.Update(crc, Castagnoli, rec[offSeal+4:HeaderSize])
	crc = extendCRC(crc, areaSum, end-HeaderSize)
	return crc32.Update(crc, Castagnoli, rec[end:]), areaSum
}

// extendCRC is crc32.Update for length bytes, at most MaxTotal, whose CRC32C digest is sum.
func extendCRC(crc uint32, sum [32]byte, length int) uint32 {
	factors, n := shiftFactors(), length/crcSlices
	for i := range crcSlices {
		if i == crcSlices-1 {
			n += length % crcSlices
		}
		crc = multiplyCRC(crc, factors[n]) ^ binary.LittleEndian.Uint32(sum[4*i:])
	}
	return crc
}

// shiftFactors returns x^(8n) for each length n of a slice. The CRC of A followed by the n bytes of B is
// CRC(A)·x^(8n) + CRC(B).
var shiftFactors = sync.OnceValue(func() []uint32 {
	factors := make([]uint32, MaxTotal/crcSlices+crcSlices)
	factors[0] = 1 << 31 // the highest bit of a CRC stands for x^0
	for n := 1; n < len(factors); n++ {
		factors[n] = shiftByte(factors[n-1])
	}
	return factors
})

// shiftByte multiplies by x^8, modulo the polynomial of CRC-32C.
func shiftByte(v uint32) uint32 { return Castagnoli[byte(v)] ^ v>>8 }

// multiplyCRC multiplies two polynomials modulo that of CRC-32C.
func multiplyCRC(a, b uint32) uint32 {
	// Each integer product takes only every fourth bit, so its carries stay in the bits between, which the masks remove.
	const m0, m1, m2, m3 = 0x1111111111111111, 0x2222222222222222, 0x4444444444444444, 0x8888888888888888
	a0 := uint64(a) & m0
	a1 := uint64(a) & m1
	a2 := uint64(a) & m2
	a3 := uint64(a) & m3
	b0 := uint64(b) & m0
	b1 := uint64(b) & m1
	b2 := uint64(b) & m2
	b3 := uint64(b) & m3
	product := (a0*b0^a1*b3^a2*b2^a3*b1)&m0 |
		(a0*b1^a1*b0^a2*b3^a3*b2)&m1 |
		(a0*b2^a1*b1^a2*b0^a3*b3)&m2 |
		(a0*b3^a1*b2^a2*b1^a3*b0)&m3
	low, high := uint32(product>>31), uint32(product<<1) // the terms below x^32, and the others
	return low ^ shiftByte(shiftByte(shiftByte(shiftByte(high))))
}
