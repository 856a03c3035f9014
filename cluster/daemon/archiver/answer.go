package archiver

import (
	"context"
	"time"

	"mars/cluster/daemon/pitr"
	"mars/internal/format/schema"
)

// How long marsd works for an archive wait of another node, in multiples of Config.Poll. A command that still runs asks again.
const (
	answerPolls     = 3600
	supersededPolls = 60 // if another question has followed
)

// answerWait starts the work for an archive wait of another node.
func (a *Archiver) answerWait() {
	link := schema.ArchiveWaited.Of(a.r.Res, a.r.Node)
	order := schema.ArchiveWait.Of(a.r.Res, a.r.Node)
	asked := order.Get(a.r.Tree)
	unanswered := asked != 0 && asked != link.Get(a.r.Tree).Asked
	if !unanswered || a.ctx.Err() != nil || !a.r.Member() {
		return
	}
	if a.answering.Swap(true) {
		return
	}
	a.wg.Go(func() {
		ctx, cancel := context.WithTimeout(a.ctx, answerPolls*a.cfg.Poll)
		defer cancel()
		answer := schema.ArchiveAnswer{Asked: asked}
		began := time.Now()
		stored, err := a.await(ctx, true, func(text string) {
			answer.Problem = shortened(text)
			if time.Since(began) > supersededPolls*a.cfg.Poll && order.Get(a.r.Tree) != asked {
				cancel()
			}
		})
		if err == nil {
			answer = schema.ArchiveAnswer{Asked: asked, At: stored.At, Time: stampOf(stored.Time), Stale: stored.Stale}
		}
		pitr.Publish(a.r, link, answer)
		a.answering.Store(false)
		a.r.Wake()
	})
}
