package pitr

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"

	"mars/cluster/model/job"
	"mars/cluster/model/trust"
	"mars/cluster/model/verifystate"
	"mars/device"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// measure finds a member that has a recovery point, and returns how much the rollback would write. It takes a member
// whose copy has differed only with force, and if no other member has the recovery point.
func (w *rewinder) measure(ctx context.Context, eng *device.Engine, pointInTime string, force bool) (schema.RewindResult, error) {
	present, err := w.awaitWriteBack(ctx, eng)
	if err != nil {
		return schema.RewindResult{}, err
	}
	var reasons []error
	var risky, doubtful []schema.RewindResult
	sources := w.sources()
	if m, ok := schema.ParseSnapshotPointInTime(pointInTime); ok {
		sources = []string{m.Host}
	}
	for _, m := range sources {
		result, at, err := w.askAmount(ctx, m, query{PointInTime: pointInTime, Since: present, Force: force})
		if err == nil {
			if err = verifystate.CheckRecoveryWindow(w.r.Links(), w.r.Res, m, at); err != nil {
				doubtful = append(doubtful, result)
			}
		}
		switch {
		case err != nil:
			reasons = append(reasons, fmt.Errorf("(%s) %w", m, err))
		case result.Risk != "": // only with force
			risky = append(risky, result)
		case force:
			return result, nil
		default:
			return result, w.checkRoom(result)
		}
	}
	if rest := append(wholeFirst(risky), wholeFirst(doubtful)...); force && len(rest) > 0 {
		return rest[0], nil
	}
	return schema.RewindResult{}, job.NoPointInTime.Wrap(cmp.Or(errors.Join(reasons...), errors.New("no member has a recovery window")))
}

// wholeFirst sorts sources by how much of the recovery point they lack. Equal ones keep their order.
func wholeFirst(sources []schema.RewindResult) []schema.RewindResult {
	return slices.SortedStableFunc(slices.Values(sources), func(a, b schema.RewindResult) int { return cmp.Compare(a.Lacking, b.Lacking) })
}

// pointInTimeOn returns how a member finds a recovery point whose position is known: by its snapshot, or else by that
// position.
func pointInTimeOn(member, pointInTime, at string) string {
	if m, ok := schema.ParseSnapshotPointInTime(pointInTime); ok && m.Host == member {
		return pointInTime
	}
	return at
}

// askAmount asks a member how much a rollback would write, and for the position of its recovery point.
func (w *rewinder) askAmount(ctx context.Context, member string, q query) (result schema.RewindResult, at logfile.Position, err error) {
	var answer bytes.Buffer
	if err := w.ask(ctx, member, q, LimitedWriter(&answer, blockSize)); err != nil {
		return result, at, err
	}
	if err := json.Unmarshal(answer.Bytes(), &result); err != nil {
		return result, at, err
	}
	result.Source, result.Before = member, q.Since.String()
	at, err = logfile.ParsePosition(result.At)
	return result, at, err
}

// LimitedWriter returns a writer that refuses an answer that is longer than a limit in bytes.
func LimitedWriter(b *bytes.Buffer, limit int) io.Writer { return limitedWriter{b, limit} }

var errTooLong = errors.New("the answer is too long")

type limitedWriter struct {
	*bytes.Buffer
	limit int
}

func (w limitedWriter) Write(p []byte) (int, error) {
	if w.Len()+len(p) > w.limit {
		return 0, errTooLong
	}
	return w.Buffer.Write(p)
}

// sources returns the members that have a recovery window: this node first, then the other members, then backup nodes,
// which are trusted less. Members that have paused or delayed their replay come last, because a query waits for them.
func (w *rewinder) sources() []string {
	s := w.r.Links()
	var list, backups, held []string
	for _, m := range symlinktree.Members(s, w.r.Res) {
		switch {
		case m == w.r.Node || !schema.Retained.Of(w.r.Res, m).Exists(s):
		case w.holdsBack(m):
			held = append(held, m)
		case trust.MaySupply(s, w.r.Res, m):
			list = append(list, m)
		default:
			backups = append(backups, m)
		}
	}
	list = slices.Concat(list, backups, held)
	if w.store.On() {
		return append([]string{w.r.Node}, list...)
	}
	return list
}

// holdsBack reports whether another member has paused or delayed its replay.
func (w *rewinder) holdsBack(m string) bool {
	s, r := w.r.Links(), w.r.Res
	return m != w.r.Node && (!schema.Connect.Of(r, m).Get(s) || !schema.AllowReplay.Of(r, m).Get(s) || schema.ReplayDelay.Of(r, m).Get(s) > 0)
}

// ask writes the answer of a member to out.
func (w *rewinder) ask(ctx context.Context, member string, q query, out io.Writer) error {
	if member == w.r.Node {
		return w.serve(ctx, q, out)
	}
	return w.askPeer(ctx, member, q.values(), out)
}

// askPeer writes the answer of another member to out.
func (p *Controller) askPeer(ctx context.Context, member string, values url.Values, out io.Writer) error {
	peer := p.cfg.Peer(member)
	if peer == nil || !p.cfg.Alive()[member] {
		return outageError{errors.New("it does not answer")}
	}
	err := peer.Past(ctx, string(p.r.Res), values, out)
	remote, refused := errors.AsType[*transport.RemoteError](err)
	switch {
	case err == nil || ctx.Err() != nil || errors.Is(err, errTooLong):
		return err
	case refused && !errors.Is(err, transport.ErrBusy) && !errors.Is(err, transport.ErrClosing):
		return peerError(remote.Message)
	}
	return outageError{err}
}

// peerError is an error with which a member has answered.
type peerError string

func (e peerError) Error() string { return string(e) }
