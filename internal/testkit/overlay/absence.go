package overlay

// absenceMutants are mistakes in the record that takes the place of the logs of an absent member.
var absenceMutants = []Mutant{
	{"record-forgets-block", "the record of changed blocks lacks the last block that it has read from the logs"},
	{"record-not-durable", "the logs of an absent member are deleted before the record of their blocks is durable"},
}

const recordMutants = `package disk

import "mars/internal/sys/vfs"

var recordNotDurable = vfs.Mutant == "record-not-durable"

func forgetBlock(m *DirtyBitmap) *DirtyBitmap {
	if vfs.Mutant == "record-forgets-block" {
		var last int64
		for off, length := range m.ranges() {
			last = (off + length - 1) / m.granule
		}
		m.bits[last/8] &^= 1 << (last % 8)
	}
	return m
}
`

func absencePatches() []Patch {
	const disk = "device/internal/disk/"
	return []Patch{
		{File: disk + "absence_mutants.go", New: recordMutants},
		{File: disk + "changetracker_extend.go", Old: "all.addAll(earlier)", New: "all.addAll(forgetBlock(earlier))"},
		{File: disk + "bitmapfile.go", Old: "err = h.Datasync()", New: "if !recordNotDurable || m.Bytes() == 0 { err = h.Datasync() }"},
	}
}
