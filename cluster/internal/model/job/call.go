package job

import (
	"mars/cluster/internal/model/buildtag"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Call is a request, and the two links that carry it and its answer.
type Call struct {
	Request    schema.JobRequest
	Resource   symlinktree.Resource
	Token      string
	Path, Text string // of the link of the request
	Reply      Reply
}

// Reply is the link of an answer. Get returns zero while the link is missing.
type Reply interface {
	Get(schema.Getter) schema.JobAnswer
	To(schema.JobAnswer) (path, text string)
}

// NewCall returns a call in the form that the marsd of node reads. It fails with Unsupported if that form cannot
// express the request.
func NewCall(t schema.Getter, node string, res symlinktree.Resource, token string, r schema.JobRequest) (Call, error) {
	if !buildtag.Supports(t, node, schema.RunsJobs) {
		return newReleasedCall(t, node, res, token, r)
	}
	path, text := schema.JobAsk.Of(node, string(res), token).To(r)
	return Call{r, res, token, path, text, schema.JobReply.Of(node, string(res), token)}, nil
}

// ReadCall returns the call that a link makes; false if the link asks for no job.
func ReadCall(path, text string) (Call, bool) {
	at, ok := schema.JobAsk.Row.Match(path)
	if !ok {
		return readReleasedCall(path, text)
	}
	r := schema.JobAsk.Of(at.Host, string(at.Res), at.Key).Parse(text).V
	return Call{r, at.Res, at.Key, path, text, schema.JobReply.Of(at.Host, string(at.Res), at.Key)}, true
}
