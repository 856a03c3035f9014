package message

import (
	"path"
	"strings"

	"mars/symlinktree"
)

// Keys of the messages that both marsd and reports name.
const (
	KeyConnection   = "needed-connection-with-" // followed by the name of the peer
	KeyTree         = "err-tree"
	KeySecret       = "err-secret"
	KeyOldSecret    = "wrn-old-secret"
	KeyClock        = "wrn-clock"
	KeyBroken       = "err-broken-link"
	KeyRefused      = "err-log-refused"
	KeyDisk         = "err-disk"
	KeyDeadDevice   = "err-dead-device"
	KeyEmergency    = "err-emergency"
	KeyFetch        = "inf-fetch"
	KeyFetchStalled = "wrn-fetch-stalled"
	KeySyncStart    = "inf-sync-start"
	KeySwap         = "inf-device-swap" // a swap area is on the device
)

// Message is what marsd has to say under one key. The zero value is no message.
type Message struct {
	Text   string
	Reason Reason
}

// Brief returns the text for display on another host: without the advice, which follows a semicolon.
func (m Message) Brief() string {
	text, _, _ := strings.Cut(m.Text, "; ")
	return text
}

// Set has messages by their keys.
type Set map[string]Message

// Say adds a message that needs no reason.
func (s Set) Say(key, text string) { s[key] = Message{Text: text} }

// Published is a message as it is read from the tree.
type Published struct {
	Message
	Real, Lamport symlinktree.Stamp // when it began
}

// Tree is what readers need of a tree.
type Tree interface {
	Get(path string) (value string, ok bool)
}

// Source is a host that publishes messages: about a resource, or about itself if Res is empty.
type Source struct {
	Res  symlinktree.Resource
	Host string
}

// OfNode returns the source of the messages of host about itself.
func OfNode(host string) Source { return Source{Host: host} }

// Of returns the source of the messages of host about a resource.
func Of(r symlinktree.Resource, host string) Source { return Source{r, host} }

// Dir returns the directory of the messages.
func (s Source) Dir() string {
	if s.Res == "" {
		return symlinktree.ActualDir(s.Host)
	}
	return s.Res.ActualDir(s.Host)
}

// Link returns the path of the link with the text of a message.
func (s Source) Link(key string) string { return s.Dir() + "/msg-" + key }

// ReasonLink returns the path of the link with its reason.
func (s Source) ReasonLink(key string) string { return s.Dir() + "/reason-" + key }

// KeyOf returns the key of the message whose text or reason a link has.
func KeyOf(link string) (key string, isReason, ok bool) {
	if key, ok = strings.CutPrefix(path.Base(link), "msg-"); ok {
		return key, false, true
	}
	key, ok = strings.CutPrefix(path.Base(link), "reason-")
	return key, ok, ok
}

// Get returns a message; the zero value if there is none, or if its link is broken.
func (s Source) Get(t Tree, key string) Published {
	v, _ := t.Get(s.Link(key))
	if v == "" {
		return Published{}
	}
	m, err := symlinktree.ParseMessage(v)
	if err != nil || m.Text == "" {
		return Published{}
	}
	p := Published{Message{Text: m.Text}, m.Real, m.Lamport}
	v, _ = t.Get(s.ReasonLink(key))
	if r, err := symlinktree.ParseMessage(v); err == nil && r.Text != "" && r.Real == m.Real && r.Lamport == m.Lamport {
		p.Reason = ParseReason(r.Text)
	} else {
		p.Reason = legacyReason(s, key, m.Text)
	}
	return p
}

// Values returns the values of the two links of a message; reason is empty if it has none.
func (p Published) Values() (text, reason string) {
	value := func(s string) string {
		return symlinktree.CutValue(symlinktree.Message{Real: p.Real, Lamport: p.Lamport, Text: s}.String())
	}
	if p.Text != "" && p.Reason.Code != "" {
		reason = value(p.Reason.String())
	}
	return value(strings.ReplaceAll(p.Text, "\n", "; ")), reason
}
