package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/internal/state/message"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// marsadm consistent runs a command while the disk stays at one log position. marsadm renews its request as long as the
// command runs, so a marsadm that was killed holds the disk for HoldLease at most. marsd changes its answer before the
// disk changes: if the answer is the same after the command as before, the copy is good, even if marsd was restarted
// meanwhile.

// holdPollInterval is how often marsd checks a request, and how often it tries to hold a disk that is not ready.
const holdPollInterval = 100 * time.Millisecond

var errHoldDone = errors.New("the command has ended")

// holdDisk serves one request until marsadm has withdrawn it, it has expired, or the disk cannot be held any longer.
func (w *worker) holdDisk(ctx context.Context, request symlinktree.Entry) {
	defer w.holding.Store(false)
	token := request.Value
	if h := w.holdAnswer().Get(w.Tree); h.Token == token && h.Verdict != schema.HoldWaits { // marsd was restarted meanwhile
		w.endStaleHold()
		w.removeHoldLink(request.Path)
		return
	}
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		cancel(w.watchHold(ctx, request))
	}()
	defer func() { <-watched }()
	h, err := w.startHold(ctx, token, cancel)
	if err != nil {
		w.answerHold(schema.HoldRefused, token, err.Error())
		cancel(err)
		w.removeHoldLink(request.Path)
		return
	}
	w.Log.Info("the disk is held for marsadm consistent", keyPos, h.At.String())
	w.Wake()
	defer w.Wake()
	<-ctx.Done()
	err = context.Cause(ctx)
	if w.holdAnswer().Get(w.Tree).Verdict == schema.HoldStands && err != errHoldDone {
		w.answerHold(schema.HoldEnded, token, err.Error())
	}
	h.Release()
	w.Log.Info("the disk is not held any longer", "reason", err)
	if err == errHoldDone {
		w.removeHoldLink(w.holdAnswer().Path)
	}
	w.removeHoldLink(request.Path)
}

// watchHold returns the reason when marsadm has withdrawn its request, or has not renewed it for HoldLease.
func (w *worker) watchHold(ctx context.Context, request symlinktree.Entry) error {
	tick := time.NewTicker(holdPollInterval)
	defer tick.Stop()
	for touched := time.Now(); time.Since(touched) < symlinktree.HoldLease; {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
		now, ok := w.Tree.Entry(request.Path)
		if !ok || now.Value != request.Value {
			return errHoldDone
		}
		if now.Stamp != request.Stamp {
			request, touched = now, time.Now()
		}
	}
	return fmt.Errorf("marsadm has given no sign of life for %v", symlinktree.HoldLease)
}

// startHold brings the disk to a log position. While the disk is not ready it tries again, and answers with the reason.
func (w *worker) startHold(ctx context.Context, token string, ended func(error)) (*device.Hold, error) {
	answered := ""
	for {
		in := w.Intent()
		why := fmt.Errorf("the disk of %s on %s is not open yet", w.Res, w.Node)
		switch eng := w.Engine(); {
		case !in.Member || !in.Attach:
			return nil, fmt.Errorf("%s is detached on %s", w.Res, w.Node)
		case !in.Consistent():
			return nil, fmt.Errorf("the disk of %s on %s is not consistent: its full sync has not finished", w.Res, w.Node)
		case eng != nil:
			h, err := eng.Hold(ctx, func(why error) {
				w.answerHold(schema.HoldEnded, token, why.Error())
				ended(why)
			})
			if err == nil {
				w.answerHold(schema.HoldStands, token, h.At.String())
				return h, nil
			}
			if !errors.Is(err, device.ErrState) {
				return nil, err
			}
			why = err
		}
		if why.Error() != answered {
			answered = why.Error()
			w.answerHold(schema.HoldWaits, token, answered)
		}
		select {
		case <-time.After(holdPollInterval):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (w *worker) holdAnswer() schema.Link[schema.Hold] { return schema.HoldAnswer.Of(w.Node, w.Res) }

// reportHold reports why the disk falls behind.
func (w *worker) reportHold(msgs message.Set) {
	if h := w.holdAnswer().Get(w.Tree); h.Verdict == schema.HoldStands && w.holding.Load() {
		msgs.Say(msgHeld, fmt.Sprintf("the disk of %s on %s stays at %s while marsadm consistent runs a command", w.Res, w.Node, h.Text))
	}
}

func (w *worker) answerHold(verdict schema.Verdict, token, text string) {
	if err := w.Tree.Touch(w.holdAnswer().To(schema.Hold{Verdict: verdict, Token: token, Text: text})); err != nil {
		w.Log.Error("cannot answer marsadm", keyErr, err)
		w.removeHoldLink(w.holdAnswer().Path) // the old answer is false now, and removing it needs no space
	}
}

// endStaleHold answers that the hold of an earlier marsd has ended. It is called before the disk is written.
func (w *worker) endStaleHold() {
	if h := w.holdAnswer().Get(w.Tree); h.Verdict == schema.HoldStands {
		w.answerHold(schema.HoldEnded, h.Token, "marsd was restarted")
	}
}

func (w *worker) removeHoldLink(path string) {
	if _, ok := w.Tree.Get(path); !ok {
		return
	}
	if err := w.Tree.Unlink(path); err != nil {
		w.Log.Warn("cannot remove a link of marsadm consistent", keyPath, path, keyErr, err)
	}
}
