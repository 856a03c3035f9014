package job

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Call is one request for a job. A command writes the request to one link, and marsd answers in another one.
type Call struct {
	Request    schema.JobRequest
	Resource   symlinktree.Resource
	Token      string // tells this call from others; it is part of the paths of both links
	Path, Text string // the path and the value of the link that carries the request
	Reply      *schema.Link[schema.JobAnswer]
}

// NewCall returns a call to the marsd of node.
func NewCall(node string, res symlinktree.Resource, token string, r schema.JobRequest) Call {
	path, text := schema.JobAsk.Of(node, string(res), token).To(r)
	return Call{r, res, token, path, text, schema.JobReply.Of(node, string(res), token)}
}

// ReadCall decodes a link as a call. It returns false if the link requests no job.
func ReadCall(path, text string) (Call, bool) {
	at, ok := schema.JobAsk.Row.Match(path)
	if !ok {
		return Call{}, false
	}
	r := schema.JobAsk.Of(at.Host, string(at.Res), at.Key).Parse(text).V
	return Call{r, at.Res, at.Key, path, text, schema.JobReply.Of(at.Host, string(at.Res), at.Key)}, true
}
