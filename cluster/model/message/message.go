package message

import (
	"strings"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Keys of the messages that both marsd and reports name.
const (
	KeyConnection        = "needed-connection-with-" // followed by the name of the peer
	KeyDuplicate         = "err-duplicate-node-"     // followed by the name that two machines use
	KeyLinksRefused      = "wrn-links-refused-"      // followed by the name of the peer
	KeyManyLinks         = "wrn-many-links"
	KeyProtected         = "wrn-protected"
	KeyPreResyncSnapshot = "wrn-kept-state"
	KeyUndoLoss          = "wrn-undo-incomplete"
	KeyTree              = "err-tree"
	KeyFenced            = "err-fenced"
	KeySecret            = "err-secret"
	KeyOldSecret         = "wrn-old-secret"
	KeyClock             = "wrn-clock"
	KeyBroken            = "err-broken-link"
	KeyRefused           = "err-log-refused"
	KeyDisk              = "err-disk"
	KeyDiskState         = "err-disk-state"
	KeyDiskReserve       = "inf-disk-reserve"
	KeyBlockDevice       = "err-block-device"
	KeyDeadDevice        = "err-dead-device"
	KeyEmergency         = "err-emergency"
	KeyFetch             = "inf-fetch"
	KeyFetchStalled      = "wrn-fetch-stalled"
	KeyRefetch           = "wrn-log-refetch"
	KeySyncStart         = "inf-sync-start"
	KeySyncStalled       = "wrn-sync-stalled"
	KeyInconsistent      = "err-primary-inconsistent"
	KeyPrimary           = "inf-primary"
	KeyReplayStop        = "err-replay-stop"
	KeyResize            = "err-resize"
	KeyVolumes           = "err-volumes"
	KeyZeroing           = "inf-resize"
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

// Concerns reports whether a message is about the disk at path. Not each reason names the disk.
func Concerns(m Message, path string) bool {
	if named := m.Reason.Arg(Path); named != "" {
		return named == path
	}
	return strings.Contains(m.Text, " "+path+" ") || strings.Contains(m.Text, " "+path+": ")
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
		return schema.HostStatusDir.Of(s.Host).Path
	}
	return schema.StatusDir.Of(s.Res, s.Host).Path
}

func (s Source) text(key string) *schema.Link[symlinktree.Message] {
	if s.Res == "" {
		return schema.HostMessage.Of(s.Host, key)
	}
	return schema.Message.Of(s.Res, s.Host, key)
}

func (s Source) reason(key string) *schema.Link[string] {
	if s.Res == "" {
		return schema.HostReason.Of(s.Host, key)
	}
	return schema.Reason.Of(s.Res, s.Host, key)
}

// Link returns the path of the link with the text of a message.
func (s Source) Link(key string) string { return s.text(key).Path }

// ReasonLink returns the path of the link with its reason.
func (s Source) ReasonLink(key string) string { return s.reason(key).Path }

// KeyOf returns the key of the message whose text or reason a link has.
func KeyOf(link string) (key string, isReason, ok bool) {
	for _, row := range []*schema.Row{schema.Message.Row, schema.Reason.Row, schema.HostMessage.Row, schema.HostReason.Row} {
		if at, ok := row.Match(link); ok {
			return at.Key, row == schema.Reason.Row || row == schema.HostReason.Row, true
		}
	}
	return "", false, false
}

// Read reads the link with the text of a message. It is Empty after the message was cleared.
func (s Source) Read(t schema.Reader, key string) schema.Value[symlinktree.Message] {
	link := s.text(key)
	return link.Parse(link.Text(t))
}

// Get returns a message; the zero value if there is none, or if its link is broken.
func (s Source) Get(t schema.Reader, key string) Published {
	link := s.text(key)
	m, ok := link.Lookup(t)
	if !ok {
		return Published{}
	}
	p := Published{Message{Text: m.Text}, m.Real, m.Lamport}
	// A reason is stored like a text: after the two stamps.
	if r := link.Parse(s.reason(key).Text(t)).V; r.Text != "" && r.Real == m.Real && r.Lamport == m.Lamport {
		p.Reason = ParseReason(r.Text)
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
