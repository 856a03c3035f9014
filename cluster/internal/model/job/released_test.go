package job

import (
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

const orderPath, verdictPath = "local-a/snapshot-r0.T", "local-a/snapshotted-r0.T"

func parse(text string) schema.JobRequest { return schema.JobAsk.Of("a", "r0", "T").Parse(text).V }

// Each order of version 0.4 and its answer are translated in both directions.
func TestReleasedOrders(t *testing.T) {
	const at = "log-000000001-a,7"
	const set = `{"action":"set","target":"/t","access":"/a","policy":{"keep":1,"daily":2,"lock":3},"interval":4,"successor":"b","plain":true,"force":true}`
	for _, c := range []struct{ order, request, verdict, answer string }{
		{"mark,-,ro", `write-back,{}`, "done," + at, `done,"` + at + `"`},
		{"mark,m,ro,at=primary", `mark,{"name":"m"}`, "done," + at + " primary", `done,{"at":"` + at + `"}`},
		{"mark,m,ro,at=primary", `mark,{"name":"m"}`, "done," + at + " 2026-01-02T03:04:05Z",
			`done,{"at":"` + at + `","local":true,"until":"2026-01-02T03:04:05Z"}`},
		{"unmark,m,ro", `unmark,{"name":"m"}`, "done,", "done,{}"},
		{"measure,-,ro,at=m", `rewind,{"moment":"m","measure":true}`, `done,{"data":1}`, `done,{"data":1}`},
		{"rewind,-,ro,at=" + at, `rewind,{"moment":"` + at + `"}`, "no,a, b", "failed,untold,a, b"},
		{"force-rewind,-,ro,at=m", `rewind,{"moment":"m","force":true}`, "wait,a, b", "wait,a, b"},
		{"keep-content,-,ro", `end-rewind,{}`, "done,", "done,{}"},
		{"keep-mixture,-,ro", `end-rewind,{"force":true}`, "done,", "done,{}"},
		{"fill,U,ro", `fill,{"order":"U"}`, "done," + at, `done,"` + at + `"`},
		{"restore-kept,b,ro,at=12", `restore-kept,{"repair":"12","member":"b"}`, "done,1 of 2", `done,"1 of 2"`},
		{"archive,-,ro,at=" + set, "archive," + set, `done,{"bytes":1}`, `done,{"bytes":1}`},
	} {
		call, ok := ReadCall(orderPath, c.order)
		if !ok || call.Request.String() != c.request {
			t.Fatalf("marsd reads %s as %v, want %s", c.order, call.Request, c.request)
		}
		if path, text := call.Reply.To(schema.JobReply.Of("a", "r0", "T").Parse(c.answer).V); path != verdictPath || text != c.verdict {
			t.Errorf("marsd answers %s with %s -> %s, want %s", c.order, path, text, c.verdict)
		}
		call, err := NewCall(marsd04, "a", "r0", "T", parse(c.request))
		if err != nil || call.Path != orderPath || call.Text != c.order {
			t.Fatalf("marsadm writes %s as %s -> %s, want %s: %v", c.request, call.Path, call.Text, c.order, err)
		}
		if got := call.Reply.Get(memtree.Tree{verdictPath: c.verdict}); got.String() != c.answer {
			t.Errorf("marsadm reads %s as %v, want %s", c.verdict, got, c.answer)
		}
	}
	if call, ok := ReadCall(orderPath, "take,s,ro,at=m"); ok {
		t.Errorf("a request for a snapshot is the job %v", call.Request)
	}
}

// A released marsd gets no order that it would ignore, or carry out without one of its options.
func TestReleasedMarsdLacksJob(t *testing.T) {
	for request, tree := range map[string]memtree.Tree{
		`later,{}`:                                 marsd04,
		`rewind,{"moment":"m","later":true}`:       marsd04,
		`archive,{"action":"set","later":true}`:    marsd04,
		`archive,{"policy":{"later":1}}`:           marsd04,
		`archive,{"action":"wait"}`:                marsd03,
		`restore-kept,{"repair":"1","member":"b"}`: marsd03,
		`unmark,{"name":"m","later":true}`:         {"actual-a/buildtag": "after a downgrade", "local-a/runs-jobs": "t"},
	} {
		if call, err := NewCall(tree, "a", "r0", "T", parse(request)); CodeOf(err) != Unsupported {
			t.Errorf("%s becomes %q, %v; want a refusal", request, call.Text, err)
		}
		if call, err := NewCall(today, "a", "r0", "T", parse(request)); err != nil || call.Text != request {
			t.Errorf("today's marsd gets %s as %q, %v", request, call.Text, err)
		}
	}
}
