package job

import (
	"mars/cluster/internal/model/buildtag"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Call is one request for a job. A command writes the request to one link, and marsd answers in another one.
type Call struct {
	Request    schema.JobRequest
	Resource   symlinktree.Resource
	Token      string // tells this call from others; it is part of the paths of both links
	Path, Text string // the path and the value of the link that carries the request
	Reply      Reply
}

// Reply is the link of an answer. Get returns zero while the link is missing.
type Reply interface {
	Get(schema.Getter) schema.JobAnswer
	To(schema.JobAnswer) (path, text string)
}

// NewCall returns a call in the form that the marsd of node reads. It fails with Unsupported if that form cannot
// express the request. Versions 0.3 and 0.4 need the older form of released.go.
func NewCall(t schema.Getter, node string, res symlinktree.Resource, token string, r schema.JobRequest) (Call, error) {
	if !buildtag.Supports(t, node, schema.RunsJobs) {
		return newReleasedCall(t, node, res, token, r)
	}
	path, text := schema.JobAsk.Of(node, string(res), token).To(r)
	return Call{r, res, token, path, text, schema.JobReply.Of(node, string(res), token)}, nil
}

// ReadCall decodes a link as a call, in the present or the older form. It returns false if the link requests no job.
func ReadCall(path, text string) (Call, bool) {
	at, ok := schema.JobAsk.Row.Match(path)
	if !ok {
		return readReleasedCall(path, text)
	}
	r := schema.JobAsk.Of(at.Host, string(at.Res), at.Key).Parse(text).V
	return Call{r, at.Res, at.Key, path, text, schema.JobReply.Of(at.Host, string(at.Res), at.Key)}, true
}
