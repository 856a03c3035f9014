package disk

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/logfile"
)

const (
	emptyProbes = 16        // empty blocks that are read before a stored map is used
	headBytes   = 128 << 10 // of a disk: they have the superblocks of ext4, XFS and btrfs
)

// TrackEmpty makes the Writer keep a map of empty ranges. The disk is at a position, with a dirty zone up to dirtyEnd,
// and nothing writes to it yet. A stored map is used unless something says that the disk has changed without it.
func (w *Writer) TrackEmpty(owner emptymap.Owner, at logfile.Position, dirtyEnd int64, log *slog.Logger) {
	if owner.FS == nil {
		return
	}
	end := logfile.Position{Log: at.Log, Offset: max(at.Offset, dirtyEnd)}
	known, stored, found := emptymap.Open(owner.FS, owner.Path, log)
	t := &emptyTracker{dev: w.dev, owner: owner, known: known, log: log, ends: [2]logfile.Position{end, end}}
	if end != at {
		t.inheritedEnd.Store(&end)
	}
	// Errors come again before the first write.
	if size := w.cfg.Size(); found {
		if why := t.doubt(stored, size); why != nil {
			_ = known.Drop(why)
		}
		_ = t.forget(extent.Between(size, math.MaxInt64-emptymap.BlockSize)) // also removes the offline fingerprint
	}
	w.dev.empty.Store(t)
}

// doubt returns why the map with a stored label may not describe the disk.
func (t *emptyTracker) doubt(stored emptymap.Label, size int64) error {
	want := t.label()
	switch {
	case stored == emptymap.Label{}:
		return errors.New("marsd has stopped in emergency mode")
	case t.owner.Replaced, stored.Disks != want.Disks:
		return errors.New("the disk or its content was replaced")
	}
	counted := false // the kernel would have seen a write
	if was := stored.OfflineFingerprint; was != (emptymap.OfflineFingerprint{}) {
		now, err := offlineFingerprintOf(t.dev, (*backing).hidesHoles)
		if err != nil {
			return err
		}
		counted = was.Counts(now)
		if was.BrokenBy(now) {
			return errors.New("another program has written to the disk")
		}
	}
	switch {
	case t.owner.Unlogged && !counted:
		return errors.New("a resync or emergency mode was interrupted")
	case !t.owner.Unlogged && !slices.Contains(stored.Ends[:], want.Ends[1]):
		return errors.New("the disk is at another log position")
	}
	return t.probe(size)
}

// probe reads the first empty block in each part of the device.
func (t *emptyTracker) probe(size int64) error {
	block := make([]byte, emptymap.BlockSize)
	parts := extent.Ranges{{Len: size - size%emptymap.BlockSize}}
	for part := range parts.Pieces((size/emptyProbes/emptymap.BlockSize + 1) * emptymap.BlockSize) {
		if n, empty := t.known.Extent(part.Off, part.End()); !empty {
			part = extent.Between(part.Off+n, part.End())
		}
		if part.Len == 0 {
			continue
		}
		if _, err := t.dev.ReadAt(block, part.Off); err != nil {
			return err
		}
		if !extent.AllZero(block) {
			return errNotEmpty
		}
	}
	return nil
}

// CloseEmpty closes the map of empty ranges. On request it first stores an offline fingerprint, which reveals later
// writes to the disk.
func (w *Writer) CloseEmpty(fingerprint bool) {
	t := w.dev.empty.Load()
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if fingerprint && t.known.Stored() {
		_ = t.offlineFingerprint() // the disk is not written any more
	}
	t.known.Close()
	t.closed = true
}

// offlineFingerprint requires mu.
func (t *emptyTracker) offlineFingerprint() (err error) {
	label := t.label()
	if label.OfflineFingerprint, err = offlineFingerprintOf(t.dev, (*backing).hidesHoles); err != nil {
		return t.known.Drop(err)
	}
	return t.known.Update(label, noChanges)
}

// label returns the label of the open disk. mu is held.
func (t *emptyTracker) label() emptymap.Label {
	return emptymap.Label{Disks: disksDigest(t.dev, t.owner),
		Ends: [2]emptymap.Digest{digestOf(t.owner.Start, t.ends[0].String()), digestOf(t.owner.Start, t.ends[1].String())}}
}

// disksDigest changes with the membership and with the disks, and when these are accepted without a comparison.
func disksDigest(d *Disk, owner emptymap.Owner) emptymap.Digest {
	names := []string{owner.Member}
	if owner.Accepted != nil {
		names = append(names, owner.Accepted())
	}
	for _, b := range d.disks() {
		names = append(names, b.volume, b.name, b.uuid)
	}
	return digestOf(names...)
}

// Identity returns a text that changes when a disk, its content or its position is replaced.
func (d *Disk) Identity(owner emptymap.Owner) string {
	return fmt.Sprintf("%x,%s", disksDigest(d, owner), owner.Start)
}

// uuidIn returns what identifies the block device of a sysfs directory across reboots; "" if nothing does.
func uuidIn(dir string) string {
	for _, name := range []string{"dm/uuid", "md/uuid", "wwid", "device/wwid"} {
		if id, err := os.ReadFile(queueDir(dir) + "../" + name); err == nil {
			return strings.TrimSpace(string(id))
		}
	}
	return ""
}

func digestOf(parts ...string) (d emptymap.Digest) {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return emptymap.Digest(sum[:len(d)])
}

// OfflineFingerprints flushes the disks, and returns what reveals a later write to any of them.
func (d *Disk) OfflineFingerprints() (emptymap.OfflineFingerprint, error) {
	return offlineFingerprintOf(d, func(*backing) bool { return true })
}

// offlineFingerprintOf flushes the disks, and describes some of them.
func offlineFingerprintOf(d *Disk, wanted func(*backing) bool) (s emptymap.OfflineFingerprint, err error) {
	if err := errors.Join(d.Truncated(), d.Flush()); err != nil {
		return s, err
	}
	var heads, devices, writes []string
	for _, b := range d.disks() {
		if !wanted(b) {
			continue
		}
		head := make([]byte, min(headBytes, b.deviceSize.Load()))
		if _, err := b.ReadAt(head, 0); err != nil {
			return s, err
		}
		device, count := b.countedWrites()
		heads = append(heads, string(head))
		devices = append(devices, device)
		writes = append(writes, count)
	}
	s.Heads = digestOf(heads...)
	if !slices.Contains(devices, "") {
		s.Devices, s.Writes = digestOf(devices...), digestOf(writes...)
	}
	return s, nil
}

// countedWrites returns how many sectors the kernel has written and discarded on an instance of a block device. Both
// results are empty if it does not count them.
func (d *backing) countedWrites() (instance, count string) {
	const writtenField, discardedField = 6, 13
	var st unix.Stat_t
	if !d.block || unix.Fstat(d.fd, &st) != nil {
		return "", ""
	}
	dir := sysfsDir(st.Rdev)
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	stat, _ := os.ReadFile(dir + "stat")
	fields, seq := strings.Fields(string(stat)), sysfsNumber(queueDir(dir)+"../diskseq")
	if len(boot) == 0 || len(fields) <= discardedField || seq == 0 || sysfsNumber(queueDir(dir)+"iostats") == 0 {
		return "", ""
	}
	return fmt.Sprint(string(boot), st.Rdev, seq), fields[writtenField] + " " + fields[discardedField]
}
