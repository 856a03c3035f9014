package past

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"mars/device"
	"mars/internal/schema"
	"mars/symlinktree"
	"mars/transport"
)

// measure finds a member that has a moment, and returns the amount of the rewind.
func (w *rewinder) measure(ctx context.Context, eng *device.Engine, moment string, force bool) (result schema.RewindResult, err error) {
	at, err := writeBack(ctx, eng)
	if err != nil {
		return result, err
	}
	var reasons []error
	for _, m := range w.sources() {
		var answer bytes.Buffer
		err := w.ask(ctx, m, query{Moment: moment, Since: at, Force: force}, limitedWriter{&answer})
		if err == nil {
			err = json.Unmarshal(answer.Bytes(), &result)
		}
		if err != nil {
			reasons = append(reasons, fmt.Errorf("(%s) %w", m, err))
			continue
		}
		if result.Source, result.Before = m, at.String(); force {
			return result, nil
		}
		return result, w.checkRoom(result)
	}
	if len(reasons) == 0 {
		return result, errors.New("no member keeps the past")
	}
	return result, errors.Join(reasons...)
}

// limitedWriter refuses an answer that is too long for a schema.RewindResult.
type limitedWriter struct{ *bytes.Buffer }

func (w limitedWriter) Write(p []byte) (int, error) {
	if w.Len()+len(p) > blockSize {
		return 0, errors.New("the answer is too long")
	}
	return w.Buffer.Write(p)
}

// sources returns the members that keep the past, this node first.
func (w *rewinder) sources() []string {
	s := w.r.Links()
	list := slices.DeleteFunc(slices.Clone(symlinktree.Members(s, w.r.Res)), func(m string) bool {
		return m == w.r.Node || !schema.Retained.Of(w.r.Res, m).Exists(s)
	})
	if w.store.On() {
		return append([]string{w.r.Node}, list...)
	}
	return list
}

// ask writes the answer of a member to out.
func (w *rewinder) ask(ctx context.Context, member string, q query, out io.Writer) error {
	if member == w.r.Node {
		return w.serve(ctx, q, out)
	}
	peer := w.cfg.Peer(member)
	if peer == nil || !w.cfg.Alive()[member] {
		return errors.New("it does not answer")
	}
	err := peer.Past(ctx, string(w.r.Res), q.values(), out)
	if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
		return errors.New(remote.Message)
	}
	return err
}
