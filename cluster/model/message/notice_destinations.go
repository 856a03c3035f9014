package message

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in notice*.go reads what the nodes publish about their notifications, and defines the message that they
// send.

// PublishedNotices returns the destinations of a node by their IDs.
func PublishedNotices(t symlinktree.Reader, host string) map[string]schema.NotifierState {
	states := make(map[string]schema.NotifierState)
	for at := range schema.Notifier.Row.In(t.List(schema.HostStatusDir.Of(host).Path)) {
		if state, ok := schema.Notifier.Of(host, at.Key).Lookup(t); ok {
			states[at.Key] = state
		}
	}
	return states
}
