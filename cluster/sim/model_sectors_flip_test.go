package sim

import (
	"errors"
	"os"
	"slices"
	"strings"

	"mars/internal/storage/extent"
)

// This file has the faults of the step "sectors" in which a bit of a disk flips. Unlike the step "rot", they
// excuse no wrong content in a new copy, a backup or the result of a rewind.

// needsWholeCopies reports whether a fault relies on a remembered digest, which a chunk with a lost sector does not get.
func needsWholeCopies(fault string) bool { return strings.HasPrefix(fault, "flip-") }

// flipAndRepair flips a bit on a member. The operation must not spread it, and a repair has to choose a right copy.
func (x *wornResource) flipAndRepair(n *node, block extent.Range, operate func()) {
	x.awaitCopies()
	lacks := func(n *node) bool { return !n.hasAllChecksums(x.name) }
	if !x.await(settleTime, func() bool { return !slices.ContainsFunc(x.holders, lacks) }) {
		x.w.violation("checksums", "the copies of %s do not get their checksums: %s", x.name, x.explain())
	}
	x.flipBit(n, x.diskOf(n), block.Off+100)
	operate()
	for _, other := range x.holdersWithout(n) {
		if !x.w.failed() && x.wrongOn(other) != nil {
			x.w.violation("P31-copied", "%s has copied the bit of %s that has flipped on %s", other.name, x.name, n.name)
		}
	}
	x.must(x.leader, "verify", "--repair")
	x.awaitCopies()
	for _, member := range x.holders {
		if !x.w.failed() && x.wrongOn(member) != nil {
			x.w.violation("P31-vote", "after the repair of %s, %s has the bit that has flipped on %s", x.name, member.name, n.name)
		}
	}
}

// flipBit durably changes a byte of a file.
func (x *wornResource) flipBit(n *node, path string, off int64) {
	f, err := n.files().OpenFile(path, os.O_RDWR, 0)
	if err == nil {
		var b [1]byte
		_, readErr := f.ReadAt(b[:], off)
		b[0] ^= 1
		_, writeErr := f.WriteAt(b[:], off)
		err = errors.Join(readErr, writeErr, f.Datasync(), f.Close())
	}
	if err != nil {
		x.w.violation("scenario", "flip a bit of %s on %s: %v", path, n.name, err)
	}
}
