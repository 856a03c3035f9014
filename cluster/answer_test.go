package cluster

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// A heartbeat can be newer than links that marsadm has just written on its node. The answer to a request for changes
// cannot: it has those links.
func TestAnswerHasWhatWasWritten(t *testing.T) { fakeTime(t, testAnswerHasWhatWasWritten) }

func testAnswerHasWhatWasWritten(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	a.cfg.FS, a.cfg.TreePoll = struct{ vfs.FS }{a.files}, time.Hour // a does not notice links that others write
	a.start()
	b.start()
	stamp := func(name string) symlinktree.Stamp {
		s, _ := value.ParseStamp(b.get(schema.HostStatusDir.Of("a").Path + "/" + name))
		return s
	}
	b.await("knows that a answers", func() bool { return stamp("answered") > 0 })
	a.put("userspace/word", "1")
	written := symlinktree.Stamp(time.Now().UnixNano())
	b.await("has new heartbeats of a", func() bool { return stamp("time") > written+symlinktree.Stamp(time.Second) })
	if v := b.get("userspace/word"); v != "" || stamp("answered") > written {
		t.Fatalf("before the request b has word %q, want none; the last answer of a is from %v, the word from %v", v, stamp("answered"), written)
	}
	b.node.peers.NudgeAll(t.Context())
	b.await("has an answer of a", func() bool { return stamp("answered") > written })
	if v := b.get("userspace/word"); v != "1" {
		t.Errorf("with the answer b has word %q, want 1", v)
	}
}
