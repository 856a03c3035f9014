package nbd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"mars/device/internal/request"
	"mars/internal/nbdproto"
)

// allocationID is the ID of the meta context base:allocation in replies.
const allocationID = 1

// parseMeta decodes the data of LIST_META_CONTEXT and SET_META_CONTEXT: the name of an export, and queries.
func parseMeta(data []byte) (name string, queries []string, err error) {
	text := func() (string, error) {
		if len(data) < 4 {
			return "", fmt.Errorf("length of a string is cut off: %d bytes left", len(data))
		}
		n := binary.BigEndian.Uint32(data)
		data = data[4:]
		if n > nbdproto.MaxName || int(n) > len(data) {
			return "", fmt.Errorf("string of %d bytes in %d bytes of option data, the limit is %d", n, len(data), nbdproto.MaxName)
		}
		s := string(data[:n])
		data = data[n:]
		return s, nil
	}
	if name, err = text(); err != nil {
		return "", nil, err
	}
	if len(data) < 4 {
		return "", nil, fmt.Errorf("number of queries is cut off: %d bytes left", len(data))
	}
	count := binary.BigEndian.Uint32(data)
	data = data[4:]
	for range count { // text fails at the end of the data, so a wrong count ends here
		q, err := text()
		if err != nil {
			return "", nil, err
		}
		queries = append(queries, q)
	}
	if len(data) > 0 {
		return "", nil, fmt.Errorf("%d bytes behind the last of %d queries", len(data), count)
	}
	return name, queries, nil
}

// metaContext handles LIST_META_CONTEXT and SET_META_CONTEXT.
func (h *handshake) metaContext(id uint32, data []byte) {
	set := id == nbdproto.OptSetMetaContext
	if set {
		h.statusExport = nil // SET replaces the earlier choice, even if it fails
	}
	if !h.structured {
		h.refuse(id, nbdproto.RepErrInvalid, "meta contexts need structured replies: send STRUCTURED_REPLY first")
		return
	}
	name, queries, err := parseMeta(data)
	if err != nil {
		h.refuse(id, nbdproto.RepErrInvalid, err.Error())
		return
	}
	exp, err := h.dir.find(name)
	if err != nil {
		code := nbdproto.RepErrUnknown
		if errors.Is(err, ErrServerClosed) {
			code = nbdproto.RepErrShutdown
		}
		h.refuse(id, code, err.Error())
		return
	}
	wanted := !set && len(queries) == 0 // LIST without queries lists all contexts
	for _, q := range queries {
		namespace, leaf, _ := strings.Cut(q, ":")
		wanted = wanted || q == nbdproto.ContextAllocation || !set && namespace == "base" && leaf == "" && q != namespace
	}
	if wanted && exp.sparse != nil {
		var b []byte
		if set {
			h.statusExport = exp
			b = binary.BigEndian.AppendUint32(b, allocationID)
		} else {
			b = binary.BigEndian.AppendUint32(b, 0)
		}
		h.reply(id, nbdproto.RepMeta, append(b, nbdproto.ContextAllocation...))
	}
	h.reply(id, nbdproto.RepAck, nil)
}

const (
	// maxStatus is the maximum of extents in one reply, so that it fits into replyRoom. The client sends another
	// request for the rest.
	maxStatus = (replyRoom - nbdproto.ChunkHeaderSize - nbdproto.ContextIDSize) / nbdproto.DescriptorSize
	// maxLookups is the maximum of calls of the backend for one reply.
	maxLookups = 8
)

// serveStatus runs in a worker.
func (c *conn) serveStatus(r command, ticket request.Ticket) {
	limit := maxStatus
	if r.flags&nbdproto.CmdFlagReqOne != 0 {
		limit = 1
	}
	b := getBuffer(replyRoom)
	list, err := c.extents(r, limit)
	if err != nil {
		putError(b, c.structured, r.handle, Errno(err), errorText(err.Error()))
	} else {
		putStatus(b, r.handle, list)
	}
	ticket.Done()
	c.out.post(b, 1, replyRoom)
}

// extents returns the state of a range, with neighbours of the same state joined.
func (c *conn) extents(r command, limit int) ([]Extent, error) {
	off, end := int64(r.off), int64(r.off)+int64(r.length)
	var list, part []Extent
	for range maxLookups {
		var err error
		part, err = c.exp.sparse.Extents(part[:0], off, end, maxStatus)
		if err != nil {
			return nil, err
		}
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

// putStatus writes the reply to a block status to b. The lengths fit into 32 bits, because their sum is at most the
// length of the request.
func putStatus(b *buffer, handle uint64, list []Extent) {
	n := nbdproto.ContextIDSize + len(list)*nbdproto.DescriptorSize
	p := b.take(nbdproto.ChunkHeaderSize + n)
	nbdproto.PutChunkHeader(p, nbdproto.ChunkHeader{
		Magic: nbdproto.MagicStructuredReply, Flags: nbdproto.ChunkDone, Type: nbdproto.ChunkBlockStatus,
		Handle: handle, Length: uint32(n),
	})
	p = p[nbdproto.ChunkHeaderSize:]
	binary.BigEndian.PutUint32(p, allocationID)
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
	c.out.post(b, 1, replyRoom)
}
