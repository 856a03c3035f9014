package nbd

import (
	"sync"

	"mars/internal/latency"
	"mars/internal/nbdproto"
)

// export is an Export with its clients.
type export struct {
	Export
	sparse   SparseBackend // nil if the backend is none
	paced    PacedBackend  // nil if the backend does not throttle
	trans    uint16        // transmission flags without DF
	inflight gauge
	writes   latency.Histogram // time to answer writes without FUA, TRIM and WRITE_ZEROES
	flushes  latency.Histogram // time to answer FLUSH and requests with FUA

	// Guarded by Server.mu.
	conns    map[*conn]struct{}
	removing bool
	reserved string          // why new clients are refused; "" if they are not
	known    map[string]bool // clients that have had it open, by conn.identity
	changed  chan struct{}   // closed and replaced whenever a connection ends

	// Reads that wait for the disk. Worker goroutines exist only while there are any.
	readMu     sync.Mutex
	readQueue  []readJob // bounded by MaxInFlight of the connections
	readHead   int
	workers    int
	maxWorkers int
}

// readJob is a request that may wait for the disk: a read that TryReadAt could not answer, a block status or a
// prefetch.
type readJob struct {
	c    *conn
	r    command
	slot int // in export.inflight
}

func newExport(e Export, cfg Config) *export {
	// CAN_MULTI_CONN: Backend.Sync covers all connections.
	trans := nbdproto.TransHasFlags | nbdproto.TransFlush | nbdproto.TransFUA | nbdproto.TransCanMultiConn
	if e.ReadOnly {
		trans |= nbdproto.TransReadOnly
	} else {
		trans |= nbdproto.TransWriteZeroes
	}
	if !e.ReadOnly && !e.NoTrim {
		trans |= nbdproto.TransTrim
	}
	sparse, _ := e.Backend.(SparseBackend)
	if sparse != nil {
		trans |= nbdproto.TransCache
		if !e.ReadOnly {
			trans |= nbdproto.TransFastZero
		}
	}
	paced, _ := e.Backend.(PacedBackend)
	return &export{
		Export:     e,
		paced:      paced,
		sparse:     sparse,
		trans:      trans,
		conns:      make(map[*conn]struct{}),
		known:      make(map[string]bool),
		changed:    make(chan struct{}),
		maxWorkers: cfg.ReadWorkers,
	}
}

// transFlags returns the transmission flags for a client with or without structured replies.
func (e *export) transFlags(structured bool) uint16 {
	if structured {
		return e.trans | nbdproto.TransDF
	}
	return e.trans
}

// openCount returns the number of clients, without those of the process exceptPID (0: none). The kernel's connections
// do not count, because they exist whether or not the block device is open. The caller holds Server.mu.
func (e *export) openCount(exceptPID int) (n int) {
	for c := range e.conns {
		if c.kernelConn == nil && (exceptPID == 0 || c.pid != exceptPID) {
			n++
		}
	}
	return n
}

// connList returns the connections. The caller holds Server.mu.
func (e *export) connList() []*conn {
	list := make([]*conn, 0, len(e.conns))
	for c := range e.conns {
		list = append(list, c)
	}
	return list
}

// queueRead passes a read to a worker. The caller has counted it in its outbox.
func (e *export) queueRead(j readJob) {
	e.readMu.Lock()
	e.readQueue = append(e.readQueue, j)
	spawn := e.workers < e.maxWorkers
	if spawn {
		e.workers++
	}
	e.readMu.Unlock()
	if spawn {
		go e.readWorker()
	}
}

// readWorker serves the queue until it is empty. A connection waits for its reads before it closes, so a worker ends
// soon after the last connection.
func (e *export) readWorker() {
	for {
		e.readMu.Lock()
		if e.readHead == len(e.readQueue) {
			e.readQueue, e.readHead = e.readQueue[:0], 0
			e.workers--
			e.readMu.Unlock()
			return
		}
		j := e.readQueue[e.readHead]
		e.readQueue[e.readHead] = readJob{}
		e.readHead++
		if e.readHead >= 1024 && e.readHead*2 >= len(e.readQueue) {
			n := copy(e.readQueue, e.readQueue[e.readHead:])
			clear(e.readQueue[n:])
			e.readQueue, e.readHead = e.readQueue[:n], 0
		}
		e.readMu.Unlock()
		j.c.serve(j)
	}
}
