package pitr

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/job"
	"mars/cluster/model/message"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// marsadm consistent runs a command while the disk stays at one log position. marsadm renews its request as long as the
// command runs, so a marsadm that was killed freezes the disk for HoldLease at most. marsd changes its answer before
// the disk changes: if the answer is the same after the command as before, the copy is good, even if marsd was
// restarted meanwhile.

// freezePollInterval is how often marsd checks a request, and how often it tries to freeze a disk that is not ready.
const freezePollInterval = 100 * time.Millisecond

var errFreezeDone = errors.New("the command has ended")

// msgHeld is published while the disk is frozen.
const msgHeld = "inf-disk-held"

// Freezer freezes writeback to the disk of one resource, so that the command of marsadm consistent can copy the disk at
// one log position. Its methods can be called from any goroutine.
type Freezer struct {
	*replica.Replica
	holding atomic.Bool
}

// Claim reports whether no request is being served. Serve has to follow then.
func (h *Freezer) Claim() bool { return h.holding.CompareAndSwap(false, true) }

// Serve serves one request until marsadm has withdrawn it, it has expired, or the disk cannot stay frozen any longer.
func (h *Freezer) Serve(ctx context.Context, request symlinktree.Entry) {
	defer h.holding.Store(false)
	token := request.Value
	if freeze := h.answerLink().Get(h.Tree); freeze.Token == token && freeze.Verdict != schema.HoldWaits { // marsd was restarted meanwhile
		h.EndStale()
		h.remove(request.Path)
		return
	}
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		cancel(h.watch(ctx, request))
	}()
	defer func() { <-watched }()
	freeze, err := h.start(ctx, token, cancel)
	if err != nil {
		h.answer(schema.HoldRefused, token, err.Error())
		cancel(err)
		h.remove(request.Path)
		return
	}
	h.Log.Info("the disk is held for marsadm consistent", logkey.Pos, freeze.At.String())
	h.Wake()
	defer h.Wake()
	<-ctx.Done()
	err = context.Cause(ctx)
	if h.answerLink().Get(h.Tree).Verdict == schema.HoldStands && err != errFreezeDone {
		h.answer(schema.HoldEnded, token, err.Error())
	}
	freeze.Release()
	h.Log.Info("the disk is not held any longer", "reason", err)
	if err == errFreezeDone {
		h.remove(h.answerLink().Path)
	}
	h.remove(request.Path)
}

// watch returns the reason when marsadm has withdrawn its request, or has not renewed it for HoldLease.
func (h *Freezer) watch(ctx context.Context, request symlinktree.Entry) error {
	for l := job.BeginLease(request.Stamp, time.Now()); !l.Expired(time.Now(), symlinktree.HoldLease); {
		if err := wait.Sleep(ctx, freezePollInterval); err != nil {
			return err
		}
		now, ok := h.Tree.Entry(request.Path)
		if !ok || now.Value != request.Value {
			return errFreezeDone
		}
		l.Observe(now.Stamp, time.Now())
	}
	return fmt.Errorf("marsadm has not renewed its request for %v", symlinktree.HoldLease)
}

// start brings the disk to a log position. While the disk is not ready it tries again, and answers with the reason.
func (h *Freezer) start(ctx context.Context, token string, ended func(error)) (*device.Hold, error) {
	answered := ""
	for {
		in := h.MemberState()
		why := fmt.Errorf("the disk of %s on %s is not open yet", h.Res, h.Node)
		switch eng := h.Engine(); {
		case !in.Member || !in.Attach:
			return nil, fmt.Errorf("%s is detached on %s", h.Res, h.Node)
		case !in.Consistent():
			return nil, fmt.Errorf("the disk of %s on %s is not consistent: its initial sync or resync has not finished", h.Res, h.Node)
		case eng != nil:
			freeze, err := eng.Hold(ctx, func(why error) {
				h.answer(schema.HoldEnded, token, why.Error())
				ended(why)
			})
			if err == nil {
				h.answer(schema.HoldStands, token, freeze.At.String())
				return freeze, nil
			}
			if !errors.Is(err, device.ErrState) {
				return nil, err
			}
			why = err
		}
		if why.Error() != answered {
			answered = why.Error()
			h.answer(schema.HoldWaits, token, answered)
		}
		if err := wait.Sleep(ctx, freezePollInterval); err != nil {
			return nil, err
		}
	}
}

func (h *Freezer) answerLink() *schema.Link[schema.Hold] { return schema.HoldAnswer.Of(h.Node, h.Res) }

// Report reports why the disk falls behind.
func (h *Freezer) Report(msgs message.Set) {
	if freeze := h.answerLink().Get(h.Tree); freeze.Verdict == schema.HoldStands && h.holding.Load() {
		msgs.Say(msgHeld, fmt.Sprintf("the disk of %s on %s stays at %s while marsadm consistent runs a command", h.Res, h.Node, freeze.Text))
	}
}

func (h *Freezer) answer(verdict schema.Verdict, token, text string) {
	if err := h.Tree.Touch(h.answerLink().To(schema.Hold{Verdict: verdict, Token: token, Text: text})); err != nil {
		h.Log.Error("cannot answer marsadm", logkey.Err, err)
		h.remove(h.answerLink().Path) // the old answer is false now, and removing it needs no space
	}
}

// EndStale answers that the freeze of an earlier marsd has ended. It is called before the disk is written.
func (h *Freezer) EndStale() {
	if freeze := h.answerLink().Get(h.Tree); freeze.Verdict == schema.HoldStands {
		h.answer(schema.HoldEnded, freeze.Token, "marsd was restarted")
	}
}

func (h *Freezer) remove(path string) {
	if _, ok := h.Tree.Get(path); !ok {
		return
	}
	if err := h.Tree.Unlink(path); err != nil {
		h.Log.Warn("cannot remove a link of marsadm consistent", logkey.Path, path, logkey.Err, err)
	}
}
