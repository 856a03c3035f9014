package control

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	"mars/cluster/model/job"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Advice has the hints of a command for the failures of its job. It is needed only where jobHint has none.
type Advice map[job.Code]string

// RunJob lets the marsd of this node run a job for the resource, and waits for its result; what describes the wait. The
// job ends with the call. Its failure is a refusal with the code Precondition.
func RunJob[A, R any](ctx context.Context, s *Session, what string, kind job.Kind[A, R], args A, advice Advice) (result R, err error) {
	call := job.NewCall(s.Node, s.Res, rand.Text(), kind.Request(args))
	a, err := s.awaitJob(ctx, what, call)
	if err != nil {
		return result, err
	}
	result, err = kind.Result(a)
	if a.State != schema.JobDone {
		code := job.CodeOf(err)
		return result, refusal.New(cmp.Or(advice[code], s.jobHint(code)), "%v", err)
	}
	return result, err
}

// awaitJob makes a call, and returns its final answer.
func (s *Session) awaitJob(ctx context.Context, what string, call job.Call) (a schema.JobAnswer, err error) {
	r, err := s.Lease(call.Path, call.Text)
	if err != nil {
		return a, err
	}
	defer r.Withdraw()
	err = r.AwaitWorker(ctx, what, func(t *symlinktree.Snapshot) (bool, string) {
		a = call.Reply.Get(t)
		if a.Final() {
			return true, ""
		}
		return false, a.Text
	})
	return a, err
}

// jobHint returns the advice that is the same for all jobs.
func (s *Session) jobHint(code job.Code) string {
	switch code {
	case job.Unsupported:
		return "install the current release, then: systemctl reload marsd"
	case job.NotPrimary:
		return fmt.Sprintf("repeat the command on the primary, which marsadm view %s names", s.Res)
	case job.InUse:
		return "unmount the device and stop its clients, then repeat the command"
	case job.NoPointInTime:
		return fmt.Sprintf("marsadm timeline %s", s.Res)
	case job.NotReady, job.Busy, job.Unconfirmed:
		return fmt.Sprintf("marsadm why %s", s.Res)
	}
	return ""
}
