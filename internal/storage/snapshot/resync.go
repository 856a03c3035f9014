package snapshot

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
)

// A member with retention or a pre-resync snapshot keeps its snapshots through a resync: the resync saves what it
// overwrites. That is right only for the disk that the snapshots belong to, and a resync often follows the exchange of
// a disk.

// outlastsSync reports whether the snapshots stay when the replica is invalidated. change is held.
func (p *RecoveryWindow) outlastsSync() bool {
	return p.policy.Keep > 0 || p.s.Get(PreResyncSnapshotName) != nil
}

// samples are digests of blocks that the disk had when it was detached last.
type samples struct {
	Sums  map[int64]string `json:"sums"`  // by offset; blocks of zeroes are left out
	Exact bool             `json:"exact"` // the disk has not been attached since
	At    Zone             `json:"at"`    // its position then
}

// sampleCount is how many places of the disk are sampled.
const sampleCount = 64

// readSample reads a block of a disk with size bytes, and reports whether that is possible.
func readSample(d Disk, block []byte, off, size int64) bool {
	v, hasVolumes := d.(volumeDisk)
	return readDisk(d.ReadAt, block, off, size) == nil && !(hasVolumes && v.Removed(off))
}

// partSize returns the length of the parts of a disk that have one sample each.
func partSize(size int64) int64 { return roundUp(size/sampleCount + 1) }

// sample returns the digests of the first block with data in each part of a disk.
func sample(d Disk, size int64) map[int64]string {
	sums, block := make(map[int64]string), make([]byte, SampleSize)
	for off := int64(0); off < size; off += partSize(size) {
		at, end := off, min(off+partSize(size), size)
		if length, hole := d.Extent(at, end); hole {
			at += length - length%blockSize
		}
		if at < end && readSample(d, block, at, size) && !extent.AllZero(block) {
			s := SampleOf(at, block)
			sums[at] = hex.EncodeToString(s.Sum[:comparedSampleBytes])
		}
	}
	return sums
}

// sampleDisk stores the samples of the disk. exact: it is being detached. change is held.
func (p *RecoveryWindow) sampleDisk(exact bool) {
	if s := p.s; s.disk != nil && p.outlastsSync() && len(s.deltas) > 0 {
		p.samples = &samples{sample(s.disk, s.deltas[len(s.deltas)-1].Size), exact, s.position.published}
		_ = s.store() // after an error the catalog is stale, and Attach stores it again
	}
}

// KeepSamples stores samples of the attached disk after a fake-sync, so that Attach recognises it after a crash.
func (p *RecoveryWindow) KeepSamples() {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	p.sampleDisk(false)
}

// recognises reports whether a disk is the one that was sampled. After a crash, replay may have changed some samples.
func (p *RecoveryWindow) recognises(d Disk) bool {
	if p.samples == nil {
		return false
	}
	size := p.s.deltas[len(p.s.deltas)-1].Size
	read := func(block []byte, off int64) bool { return readSample(d, block, off, size) }
	var list []Sample
	hadData := make(map[int64]bool) // by part
	for off, text := range p.samples.Sums {
		s := Sample{Off: off}
		sum, _ := hex.DecodeString(text) // a damaged digest differs
		copy(s.Sum[:], sum)
		list, hadData[off/partSize(size)] = append(list, s), true
	}
	if !p.samples.Exact && p.s.Get(PreResyncSnapshotName) != nil && MissingDir(p.s) == nil {
		return p.recognisesOverwritten(d, size, list, read)
	}
	places, differ := CompareSamples(list, read)
	if !p.samples.Exact {
		return 2*differ < places
	}
	for off := range sample(d, size) {
		// The sample of a part that begins with a removed volume has moved to the next volume.
		if part := off / partSize(size); !hadData[part] && read(make([]byte, SampleSize), part*partSize(size)) {
			return false
		}
	}
	return differ == 0 && (places > 0 || len(list) == 0)
}

// Vouch tells the next Attach whether the caller has proof that the disk is the one that was written last.
func (p *RecoveryWindow) Vouch(proven bool) {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	p.vouched = proven
}

// recognisesOverwritten reports whether a disk is the sampled one, after a crash with a pre-resync snapshot. A sample
// that was overwritten may differ, so the disk needs other proof if all were. change is held.
func (p *RecoveryWindow) recognisesOverwritten(d Disk, size int64, list []Sample, read func([]byte, int64) bool) bool {
	s := p.s
	if _, differ := CompareSamples(slices.DeleteFunc(slices.Clone(list), s.overwritten), read); differ > 0 {
		return false
	}
	if places, differ := CompareSamples(list, read); differ < places {
		return true
	}
	now := sample(d, size)
	if p.vouched {
		p.samples = &samples{Sums: now} // the proof of the caller can be gone after another crash
		return true
	}
	stillEmpty := len(list) == 0
	for off := range now {
		if s.writtenBack(off, read) {
			return true
		}
		stillEmpty = stillEmpty && s.savedAt(off).file != nil
	}
	return stillEmpty || s.allSaved()
}

// savedAt returns where a block was saved since the pre-resync snapshot, or since the oldest snapshot if the former was
// dropped. change is held.
func (s *Store) savedAt(off int64) place {
	live := s.live()
	if len(live) == 0 {
		return place{}
	}
	since := cmp.Or(s.preResyncSnapshot(), live[0])
	var at [1]place
	if s.chainFrom(since.delta).locate(off/blockSize, at[:]) != nil {
		return place{}
	}
	return at[0]
}

// overwritten reports whether the block of a sample may have changed. change is held.
func (s *Store) overwritten(sample Sample) bool {
	return s.savedAt(sample.Off).file != nil
}

// writtenBack reports whether the disk has the saved content of a block, as it does in a restore. change is held.
func (s *Store) writtenBack(off int64, read func([]byte, int64) bool) bool {
	at := s.savedAt(off)
	saved := AlignedBuffer(blockSize)
	block := make([]byte, blockSize)
	if at.file == nil || readSaved(saved, off/blockSize, []place{at}) != nil {
		return false
	}
	return read(block, off) && slices.Equal(saved, block)
}

// allSaved reports whether no snapshot reads from the disk. change is held.
func (s *Store) allSaved() bool {
	live := s.live()
	if len(live) == 0 {
		return true
	}
	newest := live[len(live)-1].delta
	found, err := s.chainFrom(newest).contains(0, newest.Size, absent)
	return !found && err == nil
}

// DetachedAt returns the position at which a disk with a recovery window was detached, unless it has been attached
// since.
func (p *RecoveryWindow) DetachedAt() (at Zone, known bool) {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	if p.samples == nil || !p.samples.Exact {
		return Zone{}, false
	}
	return p.samples.At, true
}

// attached notes that the disk is going to change. change is held.
func (p *RecoveryWindow) attached(at Zone) error {
	was, syncs := p.samples, p.syncs
	p.samples = nil
	p.syncs = false
	p.vouched = false
	p.followed = at.start()
	if was == nil {
		return nil
	}
	if syncs || p.s.Get(PreResyncSnapshotName) != nil { // marsd can be killed before the resync has made progress, or after it has begun again
		p.samples = &samples{Sums: was.Sums}
	}
	return p.s.store()
}

// ExpectSync announces that a resync will replace the content of the disk, which Attach finds at a position. changed:
// the caller knows that the disk is not as it was left. Without retention or a pre-resync snapshot all snapshots are
// dropped.
func (p *RecoveryWindow) ExpectSync(at logrecord.Position, changed bool) error {
	s := p.s
	s.change.Lock()
	defer s.change.Unlock()
	if open := s.Get(rewindName); open != nil && at.Offset == 0 { // each log of a rollback begins with its barrier
		if err := s.remove(open); err != nil {
			return err
		}
	}
	p.syncs = p.outlastsSync() && !changed
	switch {
	case p.syncs:
		return p.interrupt(timeline.HoleFullSync)
	case p.outlastsSync():
		return s.end(s.live(), ByOtherDisk, otherDisk)
	}
	return s.end(s.live(), ByFullSync, "the replica was invalidated")
}

// Discard notes durably which recovery points are not on the branch that the replica follows from now on. The links
// that show the fork are deleted later.
func (p *RecoveryWindow) Discard(ctx context.Context, surviving timeline.Branch) error {
	return p.SetDiscarded(discardedOf(p.Timeline().On(ctx, surviving)))
}

// ExpectFakeSync announces that a request has declared the disk equal to a position. Any node can make that request, so
// a member with retention or a pre-resync snapshot keeps its snapshots if Attach recognises the disk. Otherwise all
// snapshots are dropped.
func (p *RecoveryWindow) ExpectFakeSync() error {
	s := p.s
	s.change.Lock()
	defer s.change.Unlock()
	p.syncs = p.outlastsSync()
	if p.syncs {
		return p.interrupt(timeline.HoleFullSync)
	}
	return s.end(s.live(), ByOtherDisk, "fake-sync has accepted the disk without a comparison")
}

const otherDisk = "the disk was exchanged or changed before its resync"

// BeforeSync is called before a resync writes to the disk of a member with snapshots. Save follows.
func (p *RecoveryWindow) BeforeSync() error {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	undoErr := p.loseUndo(ByFullSync, "a resync has overwritten the disk")
	interruptErr := p.interrupt(timeline.HoleFullSync)
	return cmp.Or(undoErr, interruptErr)
}
