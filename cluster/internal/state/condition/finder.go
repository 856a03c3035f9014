package condition

import "mars/cluster/internal/state/message"

// Finder collects the conditions of a resource or of a node, as one host has them.
type Finder struct {
	*View
	Host     string // the host of the report
	Members  []string
	Findings []Finding
	// Explained: a cause of the replication problem was found. Its effects are left out.
	Explained bool
}

// Add adds the condition of that name. link shows it; values are pairs of a word and its value. The result is valid
// until the next call.
func (x *Finder) Add(name, link string, values ...string) *Finding {
	x.Findings = append(x.Findings, *x.Finding(x.Host, name, link, values...))
	return &x.Findings[len(x.Findings)-1]
}

// Source returns the source of the messages about the resource and the host of the report.
func (x *Finder) Source() message.Source { return message.Of(x.Res, x.Host) }

// Message returns the first message of marsd that exists with one of the keys.
func (x *Finder) Message(keys ...string) message.Message {
	for _, key := range keys {
		if m := x.Source().Get(x.Tree, key); m.Text != "" {
			return m.Message
		}
	}
	return message.Message{}
}

// Quote returns the text of a message after a colon; empty if there is none.
func Quote(m message.Message) string {
	if m.Text == "" {
		return ""
	}
	return ": " + m.Text
}
