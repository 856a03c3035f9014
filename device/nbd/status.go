package nbd

import (
	"encoding/binary"
	"fmt"
	"strings"

	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
)

const (
	// maxStatus is the maximum of extents in one chunk, so that it fits into replyRoom. The client sends another
	// request for the rest.
	maxStatus = (replyRoom - nbdproto.ChunkHeaderSize - nbdproto.ContextIDSize) / nbdproto.DescriptorSize
	// maxLookups is the maximum of calls of the backend for one chunk.
	maxLookups = 8
)

// statusRoom returns the largest size of a reply to a block status, in bytes. It has one chunk for each context.
func (c *conn) statusRoom() int64 { return int64(c.contexts.count()) * replyRoom }

// serveStatus runs in a worker. If one context fails, the whole request fails.
func (c *conn) serveStatus(r command, ticket request.Ticket) {
	room, left := c.statusRoom(), c.contexts.count()
	b := getBuffer(int(room))
	for id, name := range c.contexts.all {
		list, err := c.exp.sectorExtents(name, r)
		if err != nil {
			b.n = 0
			putError(b, c.structured, r.handle, Errno(err), errorText(err.Error()))
			break
		}
		left--
		putStatus(b, r.handle, id, list, left == 0)
	}
	ticket.Done()
	c.out.post(room, b)
}

// lookUp asks the backend for the extents of a meta context.
func (e *export) lookUp(context string, dst []Extent, off, end int64, limit int) ([]Extent, error) {
	switch bitmap, dirty := strings.CutPrefix(context, nbdproto.ContextDirtyBitmap); {
	case dirty && e.bitmaps != nil:
		return e.bitmaps.DirtyExtents(bitmap, dst, off, end, limit)
	case !dirty && e.sparse != nil:
		return e.sparse.Extents(dst, off, end, limit)
	}
	return nil, fmt.Errorf("export %s has no meta context %s", e.Name, context) // another process has negotiated it
}

// statusSector is the least unit of block status, in bytes.
const statusSector = 512

// sectorExtents returns the state of a range in whole sectors, except at the ends of the request. Clients like qemu-img
// round extents to sectors, and would skip data. So a sector with several states counts as data, or as dirty.
func (e *export) sectorExtents(context string, r command) (list []Extent, err error) {
	exact, err := e.extents(context, r)
	var mixed State
	if strings.HasPrefix(context, nbdproto.ContextDirtyBitmap) {
		mixed = request.StateDirty
	}
	sector := max(statusSector, int64(e.MinBlock))
	done := int64(r.off)
	end := int64(r.off) + int64(r.length)
	extend := func(to int64, state State) {
		if k := len(list); to > done && k > 0 && list[k-1].State == state {
			list[k-1].Len += to - done
		} else if to > done {
			list = append(list, Extent{Len: to - done, State: state})
		}
		done = max(done, to)
	}
	boundary := done
	for _, x := range exact {
		boundary += x.Len
		if boundary == end {
			extend(end, x.State)
		} else {
			extend(boundary/sector*sector, x.State)
			extend(min(end, (boundary+sector-1)/sector*sector), mixed)
		}
	}
	return list[:min(len(list), r.maxExtents())], err
}

// maxExtents returns how many extents the reply to a block status may have for each context.
func (r command) maxExtents() int {
	if r.flags&nbdproto.CmdFlagReqOne != 0 {
		return 1
	}
	return maxStatus
}

// extents returns the state of a range in a meta context, with neighbours of the same state joined.
func (e *export) extents(context string, r command) ([]Extent, error) {
	limit := r.maxExtents()
	ask := min(limit+1, maxStatus) // a second extent usually shows where the first one ends
	off, end := int64(r.off), int64(r.off)+int64(r.length)
	var list, part []Extent
	for range maxLookups {
		var err error
		part, err = e.lookUp(context, part[:0], off, end, ask)
		if err != nil {
			return nil, err
		}
		ask = maxStatus
		for _, x := range part {
			if x.Len <= 0 || x.Len > end-off {
				return nil, fmt.Errorf("block status at %d: the device answers with an extent of %d bytes of %d", off, x.Len, end-off)
			}
			k := len(list)
			if k > 0 && list[k-1].State == x.State {
				list[k-1].Len += x.Len
			} else if k == limit {
				return list, nil
			} else {
				list = append(list, x)
			}
			off += x.Len
		}
		if off == end || len(part) == 0 {
			break
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("block status at %d: the device does not answer", r.off)
	}
	return list, nil
}

// putStatus writes one chunk of the reply to a block status to b. The lengths fit into 32 bits, because their sum is at
// most the length of the request.
func putStatus(b *buffer, handle uint64, contextID uint32, list []Extent, last bool) {
	var flags uint16
	if last {
		flags = nbdproto.ChunkDone
	}
	n := nbdproto.ContextIDSize + len(list)*nbdproto.DescriptorSize
	p := b.take(nbdproto.ChunkHeaderSize + n)
	nbdproto.PutChunkHeader(p, nbdproto.ChunkHeader{
		Magic: nbdproto.MagicStructuredReply, Flags: flags, Type: nbdproto.ChunkBlockStatus,
		Handle: handle, Length: uint32(n),
	})
	p = p[nbdproto.ChunkHeaderSize:]
	binary.BigEndian.PutUint32(p, contextID)
	p = p[nbdproto.ContextIDSize:]
	for _, x := range list {
		binary.BigEndian.PutUint32(p, uint32(x.Len))
		binary.BigEndian.PutUint32(p[4:], uint32(x.State))
		p = p[nbdproto.DescriptorSize:]
	}
}

// servePrefetch runs in a worker.
func (c *conn) servePrefetch(r command, ticket request.Ticket) {
	b := getBuffer(replyRoom)
	if err := c.exp.sparse.Prefetch(int64(r.off), int64(r.length)); err != nil {
		putError(b, c.structured, r.handle, Errno(err), errorText(err.Error()))
	} else {
		putOK(b, r.handle)
	}
	ticket.Done()
	c.out.post(replyRoom, b)
}
