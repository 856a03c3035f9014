package disk

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// Fingerprint detects a disk that was exchanged or changed while it was closed. It keeps digests of sampled blocks.
// Before a sampled block is overwritten, its sample is removed durably, so the other samples stay valid after a crash,
// and without the logs. Half of the samples come from the last records that reached the disk: they also reveal an older
// state of the same disk. The others come from the whole device: they stay when clients keep writing to the same
// places, and they include the superblocks. Emergency mode drops all samples before it writes to the disk; afterwards
// new ones are collected. A resync drops the samples after its cursor and samples each step, so that it is not resumed
// on another disk.
//
// The samples are valid only at the log position for which they were saved. Another release, the kernel module or
// marsadm may have changed the disk since, without updating them.
//
// A lack of samples proves nothing. If the file cannot be written, it is removed. Only if the removal fails, too, does
// the caller get an error, and the disk must not be written. A nil *Fingerprint has no samples. All methods are safe
// for concurrent use.
//
// The file has two slots with a number and a checksum. The slot that was synced last stays until the other one is
// synced.
type Fingerprint struct {
	fs   vfs.FS
	path string

	mu            sync.Mutex
	number        uint64            // of the slot that was written last
	positions     [2]positionDigest // the disk is at the second one, or still at the first
	dirtyEnd      positionDigest    // end of the dirty zone
	samples       []sample          // those of the whole device, then those of writeback, newest last
	wideCount     int               // number of samples of the whole device
	otherPosition bool              // the file had samples, but for another position
	nextSlot      int               // the slot to write next
	fileExists    bool              // the file exists
	nameDurable   bool              // the file still exists after a power cut

	wideTaken   time.Time // when the whole device was sampled last; zero: not since dropAll
	superblocks superblocks
}

// positionDigest is the digest of a log position.
type positionDigest [16]byte

func digestPosition(at logfile.Position) positionDigest {
	sum := sha256.Sum256([]byte(at.String()))
	return positionDigest(sum[:16])
}

type sample = snapshot.Sample

// fingerprintSlot is a slot of the file, little endian; a CRC-32C follows.
type fingerprintSlot struct {
	Magic   [8]byte
	Version uint32
	Count   uint32 // of Samples
	Wide    uint32 // number of samples of the whole device
	Number  uint64 // the slot with the higher one is valid
	At      [2]positionDigest
	Dirty   positionDigest
	Samples [maxSamples]sample
}

const (
	sampleSize    = snapshot.SampleSize
	maxSamples    = 64
	wideSamples   = 32 // of the whole device
	recentSamples = 16 // so many of the newest samples of writeback are always kept
	stepSamples   = 4  // of one step of a resync

	wideInterval = time.Minute // between two samplings of the whole device

	fingerprintVersion = 1
	fingerprintStride  = 2048 // distance of the slots, in bytes
)

var fingerprintMagic = [8]byte{'M', 'A', 'R', 'S', 'd', 'i', 's', 'k'}

// OpenFingerprint reads the samples of a disk that should be at a log position, with a dirty zone up to dirtyEnd.
func OpenFingerprint(fsys vfs.FS, path string, at logfile.Position, dirtyEnd int64) *Fingerprint {
	here, dirty := digestPosition(at), digestPosition(logfile.Position{Log: at.Log, Offset: dirtyEnd})
	v := &Fingerprint{fs: fsys, path: path, positions: [2]positionDigest{here, here}, dirtyEnd: dirty}
	f, err := fsys.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		v.fileExists = !errors.Is(err, fs.ErrNotExist)
		return v
	}
	defer f.Close()
	v.fileExists = true
	for i := range 2 {
		if s, ok := readSlot(f, i); ok && s.Number > v.number {
			v.number = s.Number
			v.nextSlot = 1 - i
			otherDirtyZone := dirtyEnd > at.Offset && s.Dirty != dirty
			v.otherPosition = !slices.Contains(s.At[:], here) || otherDirtyZone
			v.samples, v.wideCount = s.Samples[:s.Count], int(s.Wide)
		}
	}
	// After a kill of marsd the file may be in the page cache only.
	if f.Datasync() != nil || v.otherPosition {
		v.samples, v.wideCount = nil, 0
	}
	return v
}

func readSlot(f vfs.File, i int) (s fingerprintSlot, ok bool) {
	p := make([]byte, binary.Size(s)+crc32.Size)
	if n, _ := f.ReadAt(p, int64(i*fingerprintStride)); n < len(p) {
		return s, false
	}
	body, sum := p[:len(p)-crc32.Size], p[len(p)-crc32.Size:]
	if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(sum) {
		return s, false
	}
	if _, err := binary.Decode(body, binary.LittleEndian, &s); err != nil {
		return s, false
	}
	knownFormat := s.Magic == fingerprintMagic && s.Version == fingerprintVersion
	return s, knownFormat && s.Wide <= s.Count && s.Count <= maxSamples
}

// save writes the samples. durable: it also syncs them, because the disk is written next.
func (v *Fingerprint) save(durable bool) error {
	if !v.fileExists {
		if len(v.samples) == 0 {
			return nil
		}
		_ = v.fs.Mkdir(filepath.Dir(v.path), 0o700) // an error shows when the file is written
	}
	v.number++
	s := fingerprintSlot{Magic: fingerprintMagic, Version: fingerprintVersion, Number: v.number, Count: uint32(len(v.samples)),
		Wide: uint32(v.wideCount), At: v.positions, Dirty: v.dirtyEnd}
	copy(s.Samples[:], v.samples)
	p, err := binary.Append(nil, binary.LittleEndian, &s)
	if err != nil {
		return err
	}
	p = binary.LittleEndian.AppendUint32(p, crc32.Checksum(p, castagnoli))
	f, err := v.fs.OpenFile(v.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return v.dropAll()
	}
	_, err = f.WriteAt(p, int64(v.nextSlot*fingerprintStride))
	if err == nil && durable {
		err = f.Datasync()
		v.nextSlot = 1 - v.nextSlot
		if !v.nameDurable {
			dir := filepath.Dir(v.path)
			v.nameDurable = errors.Join(v.fs.SyncDir(dir), v.fs.SyncDir(filepath.Dir(dir))) == nil // a power cut must not remove the file
		}
	}
	v.fileExists = true
	if errors.Join(err, f.Close()) != nil {
		return v.dropAll()
	}
	return nil
}

// dropAll removes all samples durably.
func (v *Fingerprint) dropAll() error {
	v.samples = nil
	v.wideCount = 0
	v.wideTaken = time.Time{}
	v.superblocks.sampled = false
	if !v.fileExists {
		return nil
	}
	err := v.fs.Remove(v.path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = v.fs.SyncDir(filepath.Dir(v.path))
	}
	if err != nil {
		return fmt.Errorf("remove the samples of the disk: %w", err)
	}
	v.fileExists, v.nameDurable = false, false
	return nil
}

// Discard removes all samples, because the disk is going to be written by other means than its logs, or was declared up
// to date.
func (v *Fingerprint) Discard() error {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.dropAll()
}

// dropFrom durably removes the samples that end after an offset, in bytes.
func (v *Fingerprint) dropFrom(off int64) error {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.drop(func(s sample) bool { return s.Off+sampleSize > off })
	if len(v.samples) == 0 {
		return v.dropAll()
	}
	v.wideTaken = time.Time{}
	v.superblocks.sampled = false
	return v.save(true)
}

// dropOverlapping durably removes the samples of a range that is going to change without a write in the log.
func (v *Fingerprint) dropOverlapping(r extent.Range) error {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	overlaps := func(s sample) bool { return s.Off < r.End() && r.Off < s.Off+sampleSize }
	if !slices.ContainsFunc(v.samples, overlaps) {
		return nil
	}
	v.drop(overlaps)
	v.superblocks.sampled = false
	return v.save(true)
}

// drop removes the samples that match from memory.
func (v *Fingerprint) drop(match func(sample) bool) {
	wide := slices.DeleteFunc(slices.Clone(v.samples[:v.wideCount]), match)
	v.samples, v.wideCount = append(wide, slices.DeleteFunc(v.samples[v.wideCount:], match)...), len(wide)
}

// dropWritten removes the samples in ranges that are written next (offset and length in bytes, in order). dirtyEnd is
// the new end of the dirty zone.
func (v *Fingerprint) dropWritten(ranges iter.Seq2[int64, int64], dirtyEnd logfile.Position) error {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.superblocks.noteWrites(ranges)
	if len(v.samples) == 0 {
		return nil
	}
	v.dirtyEnd = digestPosition(dirtyEnd)
	byPlace := slices.Clone(v.samples)
	slices.SortFunc(byPlace, func(a, b sample) int { return int(min(max(a.Off-b.Off, -1), 1)) })
	hit := make(map[int64]bool)
	for off, length := range ranges {
		i, _ := slices.BinarySearchFunc(byPlace, off, func(s sample, off int64) int {
			if s.Off+sampleSize <= off {
				return -1
			}
			return 1
		})
		for ; i < len(byPlace) && byPlace[i].Off < off+length; i++ {
			hit[byPlace[i].Off] = true
		}
	}
	if len(hit) == 0 {
		return v.save(false) // if a crash loses this, the samples are ignored
	}
	v.drop(func(s sample) bool { return hit[s.Off] })
	return v.save(true)
}

// setPosition stores durably that the disk is going to be at another position, with the samples collected so far.
func (v *Fingerprint) setPosition(from, to logfile.Position) error {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.positions = [2]positionDigest{digestPosition(from), digestPosition(to)}
	return v.save(true)
}

// collect samples the blocks at the given offsets, in bytes, if they are before the end that stableEnd returns.
// setPosition saves the samples.
func (v *Fingerprint) collect(d *Disk, offsets []int64, stableEnd func() int64) {
	if v == nil || len(offsets) == 0 {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	end := stableEnd()
	for _, off := range offsets {
		if s, _, ok := v.sample(d, end, off); ok {
			v.add(d, s)
		}
	}
}

// collectSynced samples a step of a resync in the same way, and saves the samples. It skips blocks of zeros.
func (v *Fingerprint) collectSynced(d *Disk, step extent.Range, stableEnd func() int64) error {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	end, added := stableEnd(), false
	for range stepSamples {
		if s, zero, ok := v.sample(d, end, step.Off+rand.Int64N(step.Len)); ok && !zero {
			v.add(d, s)
			added = true
		}
	}
	if !added {
		return nil
	}
	return v.save(true)
}

// add adds a sample of a recent write. If there are too many, an older one is removed, but not the last
// one of a volume.
func (v *Fingerprint) add(d *Disk, s sample) {
	v.samples = append(v.samples, s)
	for len(v.samples)-v.wideCount > maxSamples-wideSamples {
		i := v.wideCount + rand.IntN(len(v.samples)-v.wideCount-recentSamples)
		if l := d.table.Load().layout; l != nil {
			i = v.wideCount + surplusSample(l, v.samples[v.wideCount:], i-v.wideCount)
		}
		v.samples = slices.Delete(v.samples, i, i+1)
	}
}

// collectWide samples the whole device in the same way. It skips blocks of zeros, which each empty disk has.
func (v *Fingerprint) collectWide(d *Disk, size int64, quiet func() bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !quiet() {
		return
	}
	v.wideTaken = time.Now()
	offsets := []int64{0, size - sampleSize}
	for len(offsets) < wideSamples {
		offsets = append(offsets, rand.Int64N(size))
	}
	was := v.wideCount
	if l := d.table.Load().layout; l != nil {
		// The shares of the volumes may have changed.
		v.samples = v.samples[was:]
		v.wideCount = 0
		v.superblocks.sampled = false
		was = -1
		offsets = spreadOffsets(l.Cut(size))
	}
	for _, off := range offsets {
		if s, zero, ok := v.sample(d, size, off); ok && !zero && v.wideCount < wideSamples {
			v.addWide(s)
		}
	}
	if v.wideCount > was {
		_ = v.save(false) // on failure the file is removed
	}
}

// addWide adds a sample of the whole device.
func (v *Fingerprint) addWide(s sample) {
	v.samples = slices.Insert(v.samples, v.wideCount, s)
	v.wideCount++
}

// saveCollected saves the samples outside of a cycle. If that fails, the file is removed.
func (v *Fingerprint) saveCollected() {
	v.mu.Lock()
	defer v.mu.Unlock()
	_ = v.save(false)
}

// allowWide lets the whole device be sampled at once, if that is needed: a new volume has no samples.
func (v *Fingerprint) allowWide() {
	if v != nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.wideTaken = time.Time{}
		v.superblocks.sampled = false
	}
}

// needsWide reports whether too few samples of the whole device are left, or a volume has none.
func (v *Fingerprint) needsWide(d *Disk) bool {
	if v == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Since(v.wideTaken) > wideInterval && (v.randomCount() < wideSamples/4 || hasUnsampled(d, v.samples))
}

// sample reads the block around off, unless there is a sample of it.
func (v *Fingerprint) sample(d *Disk, size, off int64) (s sample, zero, ok bool) {
	off -= off % sampleSize
	if off < 0 || off+sampleSize > size || d.isHole(off) || slices.ContainsFunc(v.samples, func(s sample) bool { return s.Off == off }) {
		return s, false, false
	}
	block := make([]byte, sampleSize)
	if _, err := d.ReadAt(block, off); err != nil {
		return s, false, false
	}
	return snapshot.SampleOf(off, block), extent.AllZero(block), true
}

// Comparison is the result of Fingerprint.Check.
type Comparison struct {
	Places int // sampled blocks that were compared
	Differ int // those with other content
}

// Check compares the disk, which must not be written meanwhile, with the samples. It takes milliseconds, or on a
// spindle as long as 4 random reads.
func (v *Fingerprint) Check(disk *Disk) (c Comparison) {
	if v == nil {
		return c
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	c.Places, c.Differ = snapshot.CompareSamples(v.samples, func(block []byte, off int64) bool {
		_, err := disk.ReadAt(block, off)
		return err == nil && !disk.isHole(off)
	})
	return c
}

// Outdated reports whether the file of v had samples when it was opened, but for another position.
func Outdated(v *Fingerprint) bool { return v.otherPosition }
