// Package job declares the work that a command leaves to the marsd of its node: the arguments, the result and the error
// codes. control.RunJob asks for a job, and package worker runs it.
//
// A new option is a field of the arguments with the tag omitempty. A marsd that lacks the field runs the job while the
// option is unused, and else refuses it as Unsupported. Results can get fields at any time.
package job

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"mars/internal/format/schema"
)

// Kind names a job with the arguments A and the result R. The JSON of each has to fit into a link.
type Kind[A, R any] string

// Request returns the request for a job of this kind.
func (k Kind[A, R]) Request(args A) schema.JobRequest {
	return schema.JobRequest{Kind: string(k), Args: encode(args)}
}

// Result returns what a final answer says. The error of a failed job has its Code.
func (k Kind[A, R]) Result(a schema.JobAnswer) (result R, err error) {
	if a.State != schema.JobDone {
		return result, Code(a.Code).Wrap(errors.New(a.Text))
	}
	if err := json.Unmarshal([]byte(a.Text), &result); err != nil {
		return result, fmt.Errorf("read the result of the job %s: %w", k, err)
	}
	return result, nil
}

// Run is what a running job has beside its arguments.
type Run struct {
	Token    string       // of the request; it stays the same when the next marsd starts the job again
	Progress func(string) // can be called from any goroutine
}

// Handler carries out the jobs of one kind.
type Handler struct {
	kind string
	run  func(ctx context.Context, args string, r Run) (any, error)
}

// Handler returns the Handler that calls f. f has to return when its context ends.
func (k Kind[A, R]) Handler(f func(context.Context, A, Run) (R, error)) Handler {
	return Handler{string(k), func(ctx context.Context, text string, r Run) (any, error) {
		var args A
		if err := decode(text, &args); err != nil {
			return nil, Unsupported.Errorf("marsd does not understand the arguments of the job %s: %w", k, err)
		}
		return f(ctx, args, r)
	}}
}

// Handlers are the jobs that a marsd knows.
type Handlers []Handler

// Answer carries out a request, and returns its final answer.
func (list Handlers) Answer(ctx context.Context, request schema.JobRequest, r Run) schema.JobAnswer {
	for _, h := range list {
		if h.kind == request.Kind {
			return answerOf(h.run(ctx, request.Args, r))
		}
	}
	return answerOf(nil, Unsupported.Errorf("marsd does not know the job %.80q", request.Kind))
}

func answerOf(result any, err error) schema.JobAnswer {
	if err != nil {
		return schema.JobAnswer{State: schema.JobFailed, Code: string(CodeOf(err)), Text: err.Error()}
	}
	return schema.JobAnswer{State: schema.JobDone, Text: encode(result)}
}

func encode(v any) string {
	text, _ := json.Marshal(v) // arguments and results are plain data
	return string(text)
}

// decode reads exactly one JSON object, and refuses fields that v lacks.
func decode(text string, v any) error {
	if !strings.HasPrefix(text, "{") || !json.Valid([]byte(text)) {
		return fmt.Errorf("%.80q is no JSON object", text)
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(v)
}
