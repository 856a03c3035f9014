package job

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// A handler gets only arguments that it knows completely, and the code of its error reaches the caller.
func TestAnswer(t *testing.T) {
	handlers := Handlers{Unmark.Handler(func(_ context.Context, args RestorePointArgs, _ Run) (None, error) {
		if args.Name == "plain" {
			return None{}, io.EOF
		}
		return None{}, NoPointInTime.Wrap(fmt.Errorf("%s: %w", strings.Repeat("a,\n", 999), Busy.Wrap(io.EOF)))
	})}
	for text, want := range map[string]Code{
		`unmark,{"name":"m"}`: Busy, `unmark,{"name":"plain"}`: Failed, `unmark,{"name":"m","later":true}`: Unsupported,
		`unmark,{"name":1}`: Unsupported, `unmark,{}{}`: Unsupported, `unmark,null`: Unsupported, `unmark`: Unsupported, `later,{}`: Unsupported,
	} {
		c, _ := ReadCall("local-a/job-r0.T", text)
		path, answer := c.Reply.To(handlers.Answer(t.Context(), c.Request, Run{}))
		_, err := Unmark.Result(c.Reply.Get(memtree.Tree{path: answer}))
		if err == nil || CodeOf(err) != want || symlinktree.ValidNewValue(answer) != nil {
			t.Errorf("%s: the answer is %.80q, want a valid link with %s", text, answer, want)
		}
	}
}

func FuzzReadCall(f *testing.F) {
	f.Add(`mark,{"name":"m"}`, "failed,busy,why")
	f.Fuzz(func(_ *testing.T, request, answer string) {
		if c, ok := ReadCall("local-a/job-r0.T", request); ok {
			NewCall("a", "r0", "T", c.Request)
			c.Reply.To(c.Reply.Get(memtree.Tree{"local-a/jobstate-r0.T": answer}))
		}
	})
}
