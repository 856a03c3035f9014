package transport

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"
)

const (
	// MaxRange is the maximum of bytes in one range request, which Peer.ReadRange splits, and in one chunk of a digest
	// request. The server holds as much in memory.
	MaxRange = 4 << 20
	// MaxDigests is the maximum of digests in one request.
	MaxDigests = 16384
	// MaxChanges is the largest bitmap of a changes request, in bytes.
	MaxChanges = 4 << 20
	// maxOffset keeps sums of offset and length from overflowing.
	maxOffset = 1 << 61
)

func (c *call) rangeParams() (resource string, off, length int64, err error) {
	if resource, err = c.resource(); err != nil {
		return
	}
	if off, err = c.length("offset"); err != nil {
		return
	}
	if length, err = c.length("length"); err != nil {
		return
	}
	if off > maxOffset || length < 1 || length > maxOffset {
		err = fmt.Errorf("%w: range of %d bytes at %d", ErrRefused, length, off)
	}
	return
}

func (c *call) readRange() error { return c.read(c.s.h.ReadRange) }

// readReplica replies with a range of a secondary, once that has replayed up to the requested position.
func (c *call) readReplica() error {
	at, err := c.length("at")
	if err != nil {
		return err
	}
	since := Position{Log: c.r.URL.Query().Get("log"), Offset: at}
	if err := checkLogName(since.Log); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	h, ok := c.s.h.(ReplicaReader)
	if !ok {
		return fmt.Errorf("%w: this node does not serve replicas", ErrRefused)
	}
	return c.read(func(ctx context.Context, peer, resource string, off int64, p []byte) (Position, error) {
		return h.ReadReplica(ctx, peer, resource, off, p, since)
	})
}

// read replies with a range of a device.
func (c *call) read(fill func(ctx context.Context, peer, resource string, off int64, p []byte) (Position, error)) error {
	resource, off, length, err := c.rangeParams()
	if err != nil {
		return err
	}
	if length > MaxRange {
		return fmt.Errorf("%w: range of %d bytes, at most %d", ErrRefused, length, MaxRange)
	}
	data := make([]byte, length)
	return c.bulk(off, func(ctx context.Context) ([]byte, Position, error) {
		pos, err := fill(ctx, c.peer, resource, off, data)
		return data, pos, err
	})
}

func (c *call) digests() error {
	resource, off, length, err := c.rangeParams()
	if err != nil {
		return err
	}
	chunk, err := c.length("chunk")
	if err != nil {
		return err
	}
	n, err := digestCount(length, chunk)
	if err != nil {
		return err
	}
	key, err := hex.DecodeString(c.r.URL.Query().Get("key"))
	if err != nil {
		return fmt.Errorf("%w: key of digests: %w", ErrRefused, err)
	}
	return c.bulk(off, func(ctx context.Context) ([]byte, Position, error) {
		sums, pos, err := c.s.h.Digests(ctx, c.peer, resource, key, off, length, chunk)
		if err == nil && int64(len(sums)) != n {
			err = fmt.Errorf("handler returned %d digests for %d chunks", len(sums), n)
		}
		data := make([]byte, 0, 32*len(sums))
		for i := range sums {
			data = append(data, sums[i][:]...)
		}
		return data, pos, err
	})
}

// zeros replies with a length of 8 bytes, big endian.
func (c *call) zeros() error {
	resource, off, length, err := c.rangeParams()
	if err != nil {
		return err
	}
	h, ok := c.s.h.(ZeroFinder)
	if !ok {
		return fmt.Errorf("%w: this node does not look for zeros", ErrRefused)
	}
	return c.bulk(off, func(ctx context.Context) ([]byte, Position, error) {
		n, pos, err := h.Zeros(ctx, c.peer, resource, off, length)
		return binary.BigEndian.AppendUint64(nil, uint64(n)), pos, err
	})
}

// changes replies with the bitmap and the requested position.
func (c *call) changes() error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	size, err := c.length("size")
	if err != nil {
		return err
	}
	at, err := c.length("at")
	if err != nil {
		return err
	}
	since := Position{Log: c.r.URL.Query().Get("log"), Offset: at}
	if size < 1 || size > maxOffset || checkLogName(since.Log) != nil {
		return fmt.Errorf("%w: changes of %d bytes since %q", ErrRefused, size, since.Log)
	}
	return c.bulk(0, func(ctx context.Context) ([]byte, Position, error) {
		data, err := c.changesReply(ctx, resource, size, since)
		return data, since, err
	})
}

func digestCount(length, chunk int64) (int64, error) {
	if chunk < 1 || chunk > MaxRange {
		return 0, fmt.Errorf("%w: chunk of %d bytes, want 1 to %d", ErrRefused, chunk, MaxRange)
	}
	n := (length + chunk - 1) / chunk
	if n > MaxDigests {
		return 0, fmt.Errorf("%w: %d digests, at most %d", ErrRefused, n, MaxDigests)
	}
	return n, nil
}

// bulk runs work and sends heartbeats meanwhile. Then it sends the data of work in frames. The last frame is sealed
// and contains the position as JSON.
func (c *call) bulk(off int64, work func(context.Context) ([]byte, Position, error)) error {
	var data []byte
	var pos Position
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				done <- fmt.Errorf("handler failed: %v", p)
			}
		}()
		var err error
		data, pos, err = work(ctx)
		done <- err
	}()
	fw := c.newFrameWriter(c.ctx)
	fw.nextHeartbeat = frame{offset: off}
	err, running := error(nil), true
	tick := time.NewTicker(c.s.cfg.HeartbeatInterval)
	defer tick.Stop()
	for running {
		select {
		case err = <-done:
			running = false
		case <-tick.C:
			if berr := fw.heartbeat(); berr != nil {
				// The peer has disconnected. Wait for work, because it writes into memory of this call.
				cancel()
				<-done
				return berr
			}
		}
	}
	if err == nil {
		err = fw.reply(off, data, pos)
	}
	if err != nil {
		return fw.sendError(err, off)
	}
	return nil
}

// sendAll sends data that begins at an offset of the reply.
func (fw *frameWriter) sendAll(off int64, data []byte) error {
	for len(data) > 0 {
		n := fw.nextSize(int64(len(data)))
		if err := fw.sendData(frame{offset: off, payload: data[:n]}); err != nil {
			return err
		}
		data = data[n:]
		off += int64(n)
	}
	return nil
}

// reply sends the last data of a reply, and its position.
func (fw *frameWriter) reply(off int64, data []byte, pos Position) error {
	if err := fw.sendAll(off, data); err != nil {
		return err
	}
	off += int64(len(data))
	text, err := json.Marshal(pos)
	if err != nil {
		return err
	}
	buf := append(make([]byte, frameHeader), text...)
	putHeader(buf, frame{flags: flagSealed, offset: off, payload: text})
	return fw.sendRaw(buf)
}
