package nbd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"mars/internal/format/nbdproto"
)

// IDs of meta contexts in replies. They follow from the order of the names, so a client keeps them over a handover.
const (
	allocationID  = 1
	firstBitmapID = 2
)

// contexts are the meta contexts that a client has chosen.
type contexts struct {
	allocation bool     // base:allocation
	bitmaps    []string // full names of dirty bitmaps
}

// add adds a context. It returns false if this server has no contexts of that kind.
func (x *contexts) add(name string) bool {
	switch {
	case name == nbdproto.ContextAllocation:
		x.allocation = true
	case strings.HasPrefix(name, nbdproto.ContextDirtyBitmap):
		x.bitmaps = append(x.bitmaps, name)
	default:
		return false
	}
	return true
}

// count returns the number of contexts.
func (x *contexts) count() int {
	if x.allocation {
		return len(x.bitmaps) + 1
	}
	return len(x.bitmaps)
}

// all yields the ID and the name of each context.
func (x *contexts) all(yield func(id uint32, name string) bool) {
	if x.allocation && !yield(allocationID, nbdproto.ContextAllocation) {
		return
	}
	for i, name := range x.bitmaps {
		if !yield(uint32(firstBitmapID+i), name) {
			return
		}
	}
}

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
		return "", nil, fmt.Errorf("%d bytes after the last of %d queries", len(data), count)
	}
	return name, queries, nil
}

// metaContext handles LIST_META_CONTEXT and SET_META_CONTEXT.
func (h *handshake) metaContext(id uint32, data []byte) {
	set := id == nbdproto.OptSetMetaContext
	if set {
		h.statusExport, h.contexts = nil, contexts{} // SET replaces the earlier choice, even if it fails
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
		if errors.Is(err, errServerClosed) {
			code = nbdproto.RepErrShutdown
		}
		h.refuse(id, code, err.Error())
		return
	}
	var chosen contexts
	listsAll := !set && len(queries) == 0
	for _, name := range exp.offeredContexts() {
		if listsAll || slices.ContainsFunc(queries, func(q string) bool { return matchesContext(q, name, set) }) {
			chosen.add(name)
		}
	}
	for contextID, name := range chosen.all {
		if !set {
			contextID = 0
		}
		h.reply(id, nbdproto.RepMeta, append(binary.BigEndian.AppendUint32(nil, contextID), name...))
	}
	if set {
		h.statusExport, h.contexts = exp, chosen
	}
	h.reply(id, nbdproto.RepAck, nil)
}

// matchesContext reports whether a query asks for the meta context name. Only LIST accepts a start of names, which ends
// with a colon: "base:", "qemu:" or "qemu:dirty-bitmap:".
func matchesContext(query, name string, set bool) bool {
	return query == name || (!set && strings.HasSuffix(query, ":") && strings.HasPrefix(name, query))
}

// offeredContexts returns the names of the meta contexts that clients can choose now.
func (e *export) offeredContexts() (names []string) {
	if e.sparse != nil {
		names = append(names, nbdproto.ContextAllocation)
	}
	if e.bitmaps != nil {
		for _, bitmap := range e.bitmaps.Bitmaps() {
			names = append(names, nbdproto.ContextDirtyBitmap+bitmap)
		}
	}
	return names
}
