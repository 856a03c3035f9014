package pitr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

var errNoFeed = errors.New("marsadm has not connected to marsd")

// receiveVolumes writes the content that marsadm sends. The link Feed exists until marsadm disconnects, so it also covers
// the wait for the replicas.
func (f *filler) receiveVolumes(ctx context.Context) error {
	if err := f.skipCopy(); err != nil {
		return err
	}
	if err := f.removeDevice(ctx); err != nil {
		return err
	}
	l, err := f.cfg.ListenFeed()
	if err != nil {
		return err
	}
	state := &schema.FeedState{Token: f.token, Socket: l.Addr().String()}
	f.feed.Store(state)
	f.r.Wake()
	open, end := context.WithCancelCause(f.ctx)
	f.spawn(func() { // a client that sends nothing must not keep the next one waiting
		for wait.Sleep(open, f.cfg.Poll) == nil {
			if err := f.checkOrder(); err != nil {
				end(err)
			}
		}
		f.feed.CompareAndSwap(state, nil)
		f.r.Wake()
	})
	defer context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })()
	late := time.AfterFunc(f.cfg.Timeout, func() { end(errNoFeed) })
	conn, err := acceptFeed(open, l, f.token)
	late.Stop()
	if err == nil {
		err = job.ServeFeed(conn, feedTarget{f, open})
	}
	if err != nil {
		end(err)
		return context.Cause(open)
	}
	f.spawn(func() {
		job.AwaitFeedClose(conn)
		end(nil)
	})
	return nil
}

// removeDevice removes the device that an unfinished restore of version 0.4 has.
func (f *filler) removeDevice(ctx context.Context) error {
	if !schema.DeviceOn.Of(f.r.Res, f.r.Node).Get(f.r.Tree) {
		return nil
	}
	defer f.rewinder.update(func(w *rewinder) { w.closing, w.state = false, schema.RewindState{} })
	return f.rewinder.closeDevice(ctx)
}

// acceptFeed returns the first connection that has the token, and closes l. The connection ends with ctx.
func acceptFeed(ctx context.Context, l net.Listener, token string) (net.Conn, error) {
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	for {
		conn, err := l.Accept()
		if err != nil {
			return nil, err
		}
		stop := context.AfterFunc(ctx, func() { conn.Close() })
		if job.GreetsAsFeed(conn, token) {
			return conn, nil
		}
		stop()
		conn.Close()
	}
}

// feedTarget is the job.FeedTarget of a filler.
type feedTarget struct {
	*filler
	ctx context.Context
}

// each calls visit for the pieces of a range of a volume.
func (t feedTarget) each(name string, off, length int64, visit func(volume.Piece) error) error {
	l := t.to.eng.Layout()
	if off < 0 || length < 0 || length > l.SizeOf(name)-off {
		return fmt.Errorf("%s lacks the range %d+%d", volume.DeviceName(t.r.Res, name), off, length)
	}
	if err := t.advance(t.ctx, 0); err != nil {
		return err
	}
	for piece := range l.PiecesOf(name, off, length) {
		if err := visit(piece); err != nil {
			return err
		}
	}
	return nil
}

// Read gives zeroes for a piece in which an earlier attempt has left a bad block, so that the restore sends it again.
func (t feedTarget) Read(name string, p []byte, off int64) error {
	return t.each(name, off, int64(len(p)), func(x volume.Piece) error {
		part := p[x.Off-off:][:x.Len]
		if t.to.eng.BadBlocks().Overlaps(extent.Range{Off: x.Addr, Len: x.Len}) {
			clear(part)
			return nil
		}
		return t.readPresent(t.ctx, t.to.eng, part, x.Addr)
	})
}

func (t feedTarget) Write(name string, p []byte, off int64) error {
	return t.each(name, off, int64(len(p)), func(x volume.Piece) error { return t.to.write(p[x.Off-off:][:x.Len], x.Addr) })
}

func (t feedTarget) Zero(name string, off, length int64) error {
	return t.each(name, off, length, func(x volume.Piece) error { return t.to.zero(t.ctx, x.Addr, x.Addr+x.Len) })
}

func (t feedTarget) Progress(done, total int64) error {
	t.done, t.total = done, total
	return t.advance(t.ctx, 0)
}
