package message

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"mars/symlinktree"
)

const (
	textLink   = "resource-r0/actual-a/msg-inf-fetch"
	reasonLink = "resource-r0/actual-a/reason-inf-fetch"
)

var noSpace = Message{"in other words", Reason{Code: NoSpace}}

func newBoard(t *testing.T) Board {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	return Board{Of("r0", "a"), tree, slog.New(slog.NewTextHandler(t.Output(), nil)), time.Now}
}

// links is a tree.
type links map[string]string

func (l links) Get(path string) (string, bool) { v, ok := l[path]; return v, ok }

func (l links) Entry(path string) (symlinktree.Entry, bool) {
	text, ok := l.Get(path)
	return symlinktree.Entry{Path: path, Value: text}, ok
}

func TestBoardWritesOnlyChanges(t *testing.T) {
	b := newBoard(t)
	long := strings.Repeat("ü\n", 2000)
	for _, step := range []struct {
		name   string
		m      Message
		writes uint64
	}{
		{"nothing to say", Message{}, 0},
		{"new", noSpace, 2},
		{"another reason", Message{noSpace.Text, Reason{Code: NoSource}}, 1},
		{"another text", Message{long, Other.With(Cause, long)}, 2},
		{"cleared", Message{}, 2},
		{"without a reason", Message{Text: noSpace.Text}, 1},
		{"after an upgrade", noSpace, 1},
	} {
		for _, want := range []uint64{step.writes, 0} {
			before := b.Tree.Seq()
			b.Publish(Set{KeyFetch: step.m})
			if got := b.Tree.Seq() - before; got != want {
				t.Errorf("%s: %d writes, want %d", step.name, got, want)
			}
		}
		if got := b.Current(KeyFetch); step.m.Reason.Code != "" && got.Reason != step.m.Reason {
			t.Errorf("%s: the reason is %v, want %v", step.name, got.Reason, step.m.Reason)
		}
	}
}

// An older release clears a message, and leaves its reason.
func TestBoardRemovesLeftReason(t *testing.T) {
	b := newBoard(t)
	b.Set(KeyFetch, noSpace)
	b.put(textLink, symlinktree.MessageOK)
	b.Publish(nil)
	if v, ok := b.Tree.Get(reasonLink); ok {
		t.Errorf("the reason %q is left", v)
	}
}

func TestReasonBelongsToOneMessage(t *testing.T) {
	text, reason := Published{noSpace, 1e9, 2e9}.Values()
	const later = "1.000000000 3.000000000 no live member has log-000000001-b beyond 0"
	for name, c := range map[string]struct {
		tree links
		want Code
	}{
		"both":                 {links{textLink: text, reasonLink: reason}, NoSpace},
		"the reason is first":  {links{reasonLink: reason}, ""},
		"the text is first":    {links{textLink: text}, ""},
		"cleared":              {links{textLink: "OK", reasonLink: reason}, ""},
		"a later text":         {links{textLink: later, reasonLink: reason}, ""},
		"the reason is broken": {links{textLink: later, reasonLink: "no-space"}, ""},
	} {
		if got := Of("r0", "a").Get(c.tree, KeyFetch).Reason.Code; got != c.want {
			t.Errorf("%s: code %q, want %q", name, got, c.want)
		}
	}
}
