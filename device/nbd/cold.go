package nbd

import "mars/internal/sys/inplace"

// coldJob is a read that the disk puts straight into its reply; see request.ColdReads.
type coldJob struct {
	readJob
	reply *buffer
}

// readCold prepares a read, which the next flushReplies starts.
func (c *conn) readCold(r command, place inplace.Place) {
	job, ok := c.reserveJob(r, r.readRoom())
	if !ok {
		return
	}
	n := int(r.length)
	reply := getBuffer(n + replyRoom)
	reply.align(dataReplySize(c.structured, n) - n)
	c.cold.Add(coldJob{job, reply}, putData(reply, c.structured, r), int64(r.off), place)
}

// answerCold sends the replies to reads together.
func (c *conn) answerCold(jobs []coldJob) {
	replies := make([]*buffer, len(jobs))
	var reserved int64
	for i, job := range jobs {
		replies[i] = job.reply
		reserved += job.r.readRoom()
		job.ticket.Done()
	}
	c.out.post(reserved, replies...)
}

// repeatCold leaves a read to a worker.
func (c *conn) repeatCold(job coldJob, memoryBusy bool) {
	if !memoryBusy {
		job.reply.free()
	}
	c.exp.readers.Add(job.readJob)
}
