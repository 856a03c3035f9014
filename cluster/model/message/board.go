package message

import (
	"log/slog"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// Board publishes the messages of a source on this node. Only the tree stores what was published, so a restarted marsd
// clears what is not true any more. A failed write is logged; the next call repeats it.
type Board struct {
	Source
	Tree *symlinktree.Tree
	Log  *slog.Logger
	Now  func() time.Time
}

// Current returns what is published under a key.
func (b Board) Current(key string) Published { return b.Get(b.Tree, key) }

// Say publishes a message that needs no reason. An empty text clears it.
func (b Board) Say(key, text string) { b.Set(key, Message{Text: text}) }

// Set publishes a message if it is new. An empty text clears it.
func (b Board) Set(key string, m Message) { b.SetSince(b.Now(), key, m) }

// SetSince publishes a message about something that began earlier.
func (b Board) SetSince(since time.Time, key string, m Message) {
	link, reasonLink := b.Link(key), b.ReasonLink(key)
	old := b.Read(b.Tree, key)
	text, reason := symlinktree.MessageOK, ""
	if m.Text != "" {
		text, reason = Published{m, old.V.Real, old.V.Lamport}.Values()
		if text != old.Text {
			text, reason = b.Stamped(since, m).Values()
		}
	}
	if reason != "" { // first: a new message is never seen without it
		b.put(reasonLink, reason)
	}
	if old.State != schema.Missing || m.Text != "" {
		b.put(link, text)
	}
	if _, left := b.Tree.Get(reasonLink); left && reason == "" {
		b.check(reasonLink, b.Tree.Delete(reasonLink))
	}
}

// Stamped returns m with the stamps of a new message.
func (b Board) Stamped(since time.Time, m Message) Published {
	return Published{m, symlinktree.Stamp(since.UnixNano()), b.Tree.Clock().Now()}
}

// Publish publishes these messages and clears all others.
func (b Board) Publish(msgs Set) {
	for key, m := range msgs {
		b.Set(key, m)
	}
	for _, e := range b.Tree.List(b.Dir()) {
		if key, _, ok := KeyOf(e.Path); ok && msgs[key].Text == "" && e.Value != symlinktree.MessageOK {
			b.Say(key, "")
		}
	}
}

func (b Board) put(path, value string) {
	if v, _ := b.Tree.Get(path); v != value {
		b.check(path, b.Tree.Set(path, value))
	}
}

func (b Board) check(path string, err error) {
	if err != nil {
		b.Log.Error("cannot write link", logkey.Path, path, logkey.Err, err)
	}
}
