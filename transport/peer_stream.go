package transport

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"

	"mars/internal/sys/window"
)

// logRefusedEntry logs tree entries that cannot be links, at most once in LogInterval.
func (p *Peer) logRefusedEntry(err error) {
	p.quiet.Warn("entry", "tree entry from peer refused", "peer", p.name, "err", err)
}

// TreeSince fetches the entries that changed after (epoch, seq). ok is false if the peer no longer knows them: then
// compare digests, and continue from the returned epoch and seq. Entries that can never be links are left out and
// logged.
func (p *Peer) TreeSince(ctx context.Context, epoch, seq uint64) (entries []TreeEntry, newEpoch, newSeq uint64, ok bool, err error) {
	ok = true
	err = p.treeReply(ctx, request{method: "GET", path: "/v1/tree/since", query: seqQuery(epoch, seq)},
		func(line treeLine, list []TreeEntry) error {
			newEpoch, newSeq = line.Epoch, line.Seq
			ok = ok && line.Type != lineResync
			entries = append(entries, list...)
			return nil
		})
	return entries, newEpoch, newSeq, ok && err == nil, p.wrapError(ctx, Error{Op: "fetch tree changes"}, err)
}

// TreeDirs fetches whole directories, tombstones included.
func (p *Peer) TreeDirs(ctx context.Context, dirs []string) (entries []TreeEntry, err error) {
	err = p.WalkDirs(ctx, dirs, func(list []TreeEntry) error {
		entries = append(entries, list...)
		return nil
	})
	return entries, err
}

// WalkDirs fetches whole directories with the memory for one line of the reply: it calls f with the entries of each
// line. An error of f stops it.
func (p *Peer) WalkDirs(ctx context.Context, dirs []string, f func([]TreeEntry) error) error {
	for some := range slices.Chunk(dirs, maxDirs/8) { // the request stays below the size limit for paths of any length
		q := request{method: "POST", path: "/v1/tree/dirs", body: some}
		if err := p.treeReply(ctx, q, func(_ treeLine, list []TreeEntry) error { return f(list) }); err != nil {
			return p.wrapError(ctx, Error{Op: "fetch tree directories"}, err)
		}
	}
	return nil
}

// treeReply sends a request and calls f for each line of the reply up to the end line.
func (p *Peer) treeReply(ctx context.Context, q request, f func(treeLine, []TreeEntry) error) error {
	x, err := p.start(ctx, q)
	if err != nil {
		return err
	}
	defer x.done()
	lr := newLineReader(x.Body, p.logRefusedEntry)
	for {
		line, entries, err := lr.next()
		if err != nil {
			return truncated(err, "in a tree reply")
		}
		switch line.Type {
		case lineEnd:
			x.setReadTimeout(p.cfg.IdleTimeout)
			io.Copy(io.Discard, x.Body) // the next request can reuse the connection
			return nil
		case lineError:
			return line.err()
		case lineHeartbeat:
		default:
			if err := f(line, entries); err != nil {
				return err
			}
		}
	}
}

// TreeStream follows the peer's change feed from (epoch, seq) until an error occurs or ctx ends; it never returns nil.
// f is called once at the beginning, possibly without entries, and then for all changes, in order. resync means that
// the peer does not know what changed: compare digests. The stream continues after (epoch, seq). An error of f ends the
// stream and is returned.
func (p *Peer) TreeStream(ctx context.Context, epoch, seq uint64, f func(entries []TreeEntry, epoch, seq uint64, resync bool) error) error {
	e := Error{Op: "follow tree"}
	x, err := p.start(ctx, request{stream: true, method: "GET", path: "/v1/tree/stream", query: seqQuery(epoch, seq)})
	if err != nil {
		return p.wrapError(ctx, e, err)
	}
	x.setReadTimeout(silentHeartbeats * p.cfg.HeartbeatInterval)
	feed := make(chan *treeUpdate, maxQueuedLines)
	go func() {
		defer close(feed)
		for lr := newLineReader(x.Body, p.logRefusedEntry); ; {
			line, entries, err := lr.next()
			if err == nil && line.Type == lineHeartbeat {
				continue
			}
			feed <- &treeUpdate{line, entries, err}
			if err != nil {
				return
			}
		}
	}()
	defer func() {
		x.done()
		for range feed { // the goroutine closes feed when the connection has ended
		}
	}()
	for l := <-feed; ; {
		switch {
		case l.err != nil:
			p.expireIdleLogs(l.err)
			return p.wrapError(ctx, e, truncated(l.err, "in a tree stream"))
		case l.line.Type == lineError:
			return p.wrapError(ctx, e, l.line.err())
		case l.line.Type == lineEnd:
			return p.wrapError(ctx, e, fmt.Errorf("%w: end of a stream that has none", errCorrupt))
		}
		next := l.coalesce(feed)
		if err := f(l.entries, l.line.Epoch, l.line.Seq, l.line.Type == lineResync); err != nil {
			return err
		}
		l = next
		if l == nil {
			l = <-feed
		}
	}
}

// maxQueuedLines is how many lines of a tree stream are read ahead. With maxLine it limits the memory of a stream.
const maxQueuedLines = 128

// treeUpdate is a line of a tree stream, or its error.
type treeUpdate struct {
	line    treeLine
	entries []TreeEntry
	err     error
}

// maxCoalesced is the maximum of entries in coalesced lines.
const maxCoalesced = 4096

// coalesce adds the lines that have arrived after l, with only the last entry of each link. If the tree changes often,
// one call of f for each line would take so long that the delay would grow. It returns a line that cannot be added, or
// nil.
func (u *treeUpdate) coalesce(feed <-chan *treeUpdate) (next *treeUpdate) {
	defer func() { u.entries = lastPerLink(u.entries) }()
	for u.line.Type == lineEntries && len(u.entries) < maxCoalesced {
		select {
		case next = <-feed:
			if next.err != nil || next.line.Type != lineEntries {
				return next
			}
			u.line, u.entries = next.line, append(u.entries, next.entries...)
		default:
			return nil
		}
	}
	return nil
}

// lastPerLink keeps only the last entry of each link, in order.
func lastPerLink(list []TreeEntry) []TreeEntry {
	seen := make(map[string]bool, len(list))
	n := len(list)
	for _, e := range slices.Backward(list) {
		if !seen[e.Path] {
			seen[e.Path] = true
			n--
			list[n] = e
		}
	}
	return list[n:]
}

func decodeError(payload []byte) error {
	var we wireError
	if err := json.Unmarshal(payload, &we); err != nil {
		return fmt.Errorf("%w: error text: %v", errCorrupt, err)
	}
	return we.err()
}

// ReadRange fills b from the peer's device at off. The position is the end of the peer's log after the last byte was
// read.
func (p *Peer) ReadRange(ctx context.Context, resource string, off int64, b []byte) (pos Position, err error) {
	return p.read(ctx, "/v1/range/", resource, off, b, url.Values{})
}

// ReadReplica fills b from the device of a peer that is a secondary. The peer answers when it has replayed up to since.
func (p *Peer) ReadReplica(ctx context.Context, resource string, off int64, b []byte, since Position) (pos Position, err error) {
	return p.read(ctx, "/v1/replica/", resource, off, b, url.Values{"log": {since.Log}, "at": {strconv.FormatInt(since.Offset, 10)}})
}

func (p *Peer) read(ctx context.Context, path, resource string, off int64, b []byte, q url.Values) (pos Position, err error) {
	for len(b) > 0 {
		n := min(len(b), MaxRange)
		q.Set("offset", strconv.FormatInt(off, 10))
		q.Set("length", strconv.Itoa(n))
		pos, err = p.bulk(ctx, Error{Op: "read", Resource: resource, Offset: off}, path, q, b[:n])
		if err != nil {
			return Position{}, err
		}
		b = b[n:]
		off += int64(n)
	}
	return pos, nil
}

// Digests fetches a digest of each chunk of the range: a GMAC with key, or a SHA-256 from nodes that do not know keys.
// The digest of a chunk of zeros is zero. The position is the end of the peer's log after the last byte was read.
func (p *Peer) Digests(ctx context.Context, resource string, key []byte, off, length, chunk int64) ([][32]byte, Position, error) {
	e := Error{Op: "fetch digests", Resource: resource, Offset: off}
	n, err := digestCount(length, chunk)
	if err != nil {
		return nil, Position{}, p.wrapError(ctx, e, err)
	}
	q := url.Values{
		"offset": {strconv.FormatInt(off, 10)}, "length": {strconv.FormatInt(length, 10)}, "chunk": {strconv.FormatInt(chunk, 10)},
		"key": {hex.EncodeToString(key)},
	}
	b := make([]byte, 32*n)
	pos, err := p.bulk(ctx, e, "/v1/digests/", q, b)
	if err != nil {
		return nil, Position{}, err
	}
	sums := make([][32]byte, n)
	for i := range sums {
		copy(sums[i][:], b[32*i:])
	}
	return sums, pos, nil
}

// Zeros returns how many bytes of the peer's device from off on, at most length, are known to be zero. The position is
// that of ReadRange.
func (p *Peer) Zeros(ctx context.Context, resource string, off, length int64) (int64, Position, error) {
	e := Error{Op: "look for zeros", Resource: resource, Offset: off}
	var b [8]byte
	q := url.Values{"offset": {strconv.FormatInt(off, 10)}, "length": {strconv.FormatInt(length, 10)}}
	pos, err := p.bulk(ctx, e, "/v1/zeros/", q, b[:])
	if err != nil {
		return 0, Position{}, err
	}
	n := binary.BigEndian.Uint64(b[:])
	if n > uint64(length) {
		return 0, Position{}, p.wrapError(ctx, e, fmt.Errorf("%w: %d bytes of zeros in a range of %d", errCorrupt, n, length))
	}
	return int64(n), pos, nil
}

// bulk sends a request and fills b from the frames of the reply.
func (p *Peer) bulk(ctx context.Context, e Error, path string, q url.Values, b []byte) (Position, error) {
	return p.frames(ctx, e, request{method: "GET", path: path, query: q}, func(fr *frameReader) (Position, error) {
		return readBulk(fr, e.Offset, b)
	})
}

// bulkUpTo sends a request and returns its reply, which has at most limit bytes.
func (p *Peer) bulkUpTo(ctx context.Context, e Error, path string, q url.Values, limit int64) (reply []byte, err error) {
	_, err = p.frames(ctx, e, request{method: "GET", path: path, query: q}, func(fr *frameReader) (Position, error) {
		return readReply(fr, 0, func(data []byte) error {
			reply = append(reply, data...)
			if int64(len(reply)) > limit {
				return fmt.Errorf("%w: more than the %d bytes asked for", errCorrupt, limit)
			}
			return nil
		})
	})
	return reply, err
}

// frames sends a request of the class sync about e.Resource, which it appends to the path. read takes the reply.
func (p *Peer) frames(ctx context.Context, e Error, q request, read func(*frameReader) (Position, error)) (Position, error) {
	if err := checkName("resource", e.Resource); err != nil {
		return Position{}, p.wrapError(ctx, e, fmt.Errorf("%w: %v", ErrRefused, err))
	}
	decoders := p.acceptCompressed(q.query)
	q.class, q.path = ClassSync, q.path+e.Resource
	x, err := p.start(ctx, q)
	if err != nil {
		return Position{}, p.wrapError(ctx, e, err)
	}
	defer x.done()
	x.setReadTimeout(silentHeartbeats * p.cfg.HeartbeatInterval)
	pos, err := read(&frameReader{r: x.Body, decoders: decoders, pathHasRoom: func() { window.Widen(ctx) }})
	if err != nil {
		return Position{}, p.wrapError(ctx, e, err)
	}
	x.setReadTimeout(p.cfg.IdleTimeout)
	io.Copy(io.Discard, x.Body) // the next request can reuse the connection
	return pos, nil
}

// readBulk reads a reply that has to fill b.
func readBulk(fr *frameReader, off int64, b []byte) (Position, error) {
	done := 0
	pos, err := readReply(fr, off, func(data []byte) error {
		if len(data) > len(b)-done {
			return fmt.Errorf("%w: more than the %d bytes asked for", errCorrupt, len(b))
		}
		done += copy(b[done:], data)
		return nil
	})
	if err == nil && done != len(b) {
		return Position{}, fmt.Errorf("%w: %d bytes, want %d", errCorrupt, done, len(b))
	}
	return pos, err
}

// readReply passes the data of a reply that begins at an offset to take, and returns its position.
func readReply(fr *frameReader, off int64, take func([]byte) error) (pos Position, err error) {
	defer fr.release()
	for {
		f, err := fr.next()
		if err != nil {
			return pos, truncated(err, "before the end of a reply")
		}
		switch {
		case f.flags&flagError != 0:
			return pos, decodeError(f.payload)
		case f.flags&flagHeartbeat != 0:
			continue
		case f.offset != off:
			return pos, fmt.Errorf("%w: frame for offset %d, want %d", errCorrupt, f.offset, off)
		case f.flags&flagSealed != 0:
			if err := json.Unmarshal(f.payload, &pos); err != nil {
				return pos, fmt.Errorf("%w: position: %v", errCorrupt, err)
			}
			return pos, nil
		}
		if f.durable == roomOnPath && fr.pathHasRoom != nil {
			fr.pathHasRoom()
		}
		if err := take(f.payload); err != nil {
			return pos, err
		}
		off += int64(len(f.payload))
	}
}
