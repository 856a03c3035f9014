package ublk

import (
	"sync"

	"mars/internal/sys/inplace"
)

// coldJob is a read past the page cache; see request.ColdReads. It has memory of its own, because the buffer of its tag
// is used again while a disk hangs.
type coldJob struct {
	delegatedRead
	memory *coldMemory
}

// coldMemory is so large that the runtime lets it begin at a page.
type coldMemory [inplace.MaxCold]byte

var coldMemories = sync.Pool{New: func() any { return new(coldMemory) }}

func (q *queue) readCold(r delegatedRead, place inplace.Place) {
	memory := coldMemories.Get().(*coldMemory)
	q.cold.Add(coldJob{r, memory}, memory[:len(r.p)], r.off, place)
}

func (q *queue) answerCold(jobs []coldJob) {
	for _, job := range jobs {
		copy(job.p, job.memory[:])
		coldMemories.Put(job.memory)
		q.answerRead(job.delegatedRead, nil)
	}
}

func (q *queue) repeatCold(job coldJob, memoryBusy bool) {
	if !memoryBusy {
		coldMemories.Put(job.memory)
	}
	go q.serveRead(job.delegatedRead)
}
