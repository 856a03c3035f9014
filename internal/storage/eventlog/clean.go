package eventlog

import (
	"crypto/rand"
	"strings"
	"time"

	"mars/internal/format/redact"
	"mars/internal/sys/lists"
)

// Limits of one event. With them its entry stays below MaxEntry.
const (
	maxText      = 1024 // bytes of a text or an argument
	maxArguments = 8192 // bytes of all arguments
	maxResources = 1000
	// MaxData is the size limit of Event.Data, in bytes.
	MaxData = 48 << 10
)

// prepare returns an event as it is stored: with its identity, without secrets, and within the limits.
func (d Dir) prepare(e Event) Event {
	if e.ID == "" {
		e.ID = strings.ToLower(rand.Text()[:16])
	}
	e.Node = d.node
	if e.Time.IsZero() {
		e.Time = time.Now()
	}
	e.Time = e.Time.UTC()
	e.Text = cleanMessage(e.Text)
	e.Cause = cleanMessage(e.Cause)
	if e.Failover != nil {
		change := *e.Failover
		change.Cause = cleanMessage(change.Cause)
		e.Failover = &change
	}
	e.User = cleanText(e.User)
	e.Program = cleanText(e.Program)
	e.Arguments = cleanArguments(e.Arguments)
	e.Resources = e.Resources[:min(len(e.Resources), maxResources)]
	if e.Local != nil {
		e.Local = &Local{Arguments: cleanArguments(e.Local.Arguments), Error: cleanText(e.Local.Error)}
	}
	return e
}

// cleanMessage also removes the output of programs, which a message can quote.
func cleanMessage(text string) string { return cleanText(redact.Public(text)) }

// cleanText removes secrets before it shortens a text, because a part of a secret cannot be recognised.
func cleanText(text string) string {
	text = redact.Text(text)
	if len(text) > maxText {
		text = text[:maxText] + "..."
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

func cleanArguments(arguments []string) []string {
	if len(arguments) == 0 {
		return nil
	}
	cleaned := lists.Map(arguments, cleanText)
	size := 0
	for i, argument := range cleaned {
		size += len(argument) + 1
		if size > maxArguments {
			return append(cleaned[:i], "...")
		}
	}
	return cleaned
}
