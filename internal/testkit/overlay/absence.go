package overlay

// absenceMutants are mistakes in the record that takes the place of the logs of an absent member.
var absenceMutants = []Mutant{
	{"record-forgets-block", "the record of changed blocks lacks the last block that it has read from the logs"},
	{"record-not-durable", "the logs of an absent member are deleted before the record of their blocks is durable"},
	{"needs-by-number", "the lost writes of a member keep the logs with the same numbers on the other branch"},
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

const neededLogsMutants = `package neededlogs

import "mars/internal/sys/vfs"

var needsByNumber = vfs.Mutant == "needs-by-number"
`

func absencePatches() []Patch {
	const disk = "device/internal/disk/"
	const needed = "cluster/internal/model/neededlogs/"
	return []Patch{
		{File: needed + "mutants.go", New: neededLogsMutants},
		{File: needed + "neededlogs.go", Old: "n.inBranch == nil ||", New: "needsByNumber || n.inBranch == nil ||"},
		{File: disk + "absence_mutants.go", New: recordMutants},
		{File: disk + "changetracker_extend.go", Old: "all.addAll(earlier)", New: "all.addAll(forgetBlock(earlier))"},
		{File: disk + "bitmapfile.go", Old: "err = h.Datasync()", New: "if !recordNotDurable || m.Bytes() == 0 { err = h.Datasync() }"},
	}
}
