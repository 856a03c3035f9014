package cluster

import (
	"testing"

	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// runJob asks for a job for r0 as marsadm does, and returns its final answer.
func (n *testNode) runJob(token string, r schema.JobRequest) schema.JobAnswer {
	n.t.Helper()
	return n.runJobOf("r0", token, r)
}

// runJobOf is runJob for any resource.
func (n *testNode) runJobOf(res symlinktree.Resource, token string, r schema.JobRequest) (a schema.JobAnswer) {
	n.t.Helper()
	ask, reply := schema.JobAsk.Of(n.name, string(res), token), schema.JobReply.Of(n.name, string(res), token)
	n.await("answers "+r.String(), func() bool {
		n.edit(func(tr *symlinktree.Tree) error { return tr.Touch(ask.To(r)) })
		a = reply.Get(n.node.tree)
		return a.Final()
	})
	n.edit(func(tr *symlinktree.Tree) error { return tr.Unlink(ask.Path) })
	n.await("removes the answer", func() bool { return !reply.Exists(n.node.tree) })
	return a
}

func (n *testNode) failsJob(r schema.JobRequest, want job.Code) {
	n.t.Helper()
	if a := n.runJob("T", r); a.Code != string(want) {
		n.t.Errorf("the answer to %v is %v, want the code %s", r, a, want)
	}
}

// marsd runs jobs, and tells why a job fails.
func TestJobs(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a := newSnapshotNode(t)
		call := job.NewCall("a", "r0", "T", job.WriteBack.Request(job.None{}))
		if at, err := job.WriteBack.Result(a.runJob("T", call.Request)); err != nil || at.Position != a.logEnd() {
			t.Errorf("got %v, %v; want %v", at, err, a.logEnd())
		}
		a.failsJob(schema.JobRequest{Kind: "archive", Args: `{"action":"later"}`}, job.Unsupported)
		a.put(schema.Attach.Of("r0", "a").To(false))
		a.await("detaches", func() bool { return a.node.workers.Get("r0").Engine() == nil })
		a.failsJob(call.Request, job.NotReady)
	})
}
