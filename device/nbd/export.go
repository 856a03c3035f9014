package nbd

import (
	"maps"
	"slices"

	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
)

// export is an Export with its connections.
type export struct {
	Export
	dev     *request.Device
	sparse  SparseBackend         // nil if the backend is none
	bitmaps request.BitmapBackend // nil if the backend is none
	trans   uint16                // transmission flags without DF
	// readers has at most MaxInFlight requests of each connection. A connection waits for them before it closes.
	readers request.Workers[readJob]

	// Guarded by Server.mu.
	conns    map[*conn]struct{}
	removing bool
	changed  chan struct{} // closed and replaced whenever a connection ends
}

// readJob is a request that may wait for the disk: a read that TryReadAt could not answer, a block status or a
// prefetch.
type readJob struct {
	c      *conn
	r      command
	ticket request.Ticket
}

func newExport(e Export, cfg Config) *export {
	dev := request.DeviceOf(e.Backend)
	e.Backend = dev.Backend()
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
	bitmaps, _ := e.Backend.(request.BitmapBackend)
	return &export{
		Export:  e,
		dev:     dev,
		sparse:  sparse,
		bitmaps: bitmaps,
		trans:   trans,
		conns:   make(map[*conn]struct{}),
		changed: make(chan struct{}),
		readers: request.Workers[readJob]{Max: cfg.ReadWorkers, Serve: readJob.serve},
	}
}

// transFlags returns the transmission flags for a client with or without structured replies.
func (e *export) transFlags(structured bool) uint16 {
	if structured {
		return e.trans | nbdproto.TransDF
	}
	return e.trans
}

// connList returns the connections. The caller holds Server.mu.
func (e *export) connList() []*conn {
	return slices.Collect(maps.Keys(e.conns))
}
