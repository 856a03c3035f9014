package notifier

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"mars/cluster/model/message"
	"mars/internal/format/conf"
	"mars/internal/format/input"
)

// The code in deliver*.go makes one attempt to hand a notification to a destination.
//
// # Guarantees
//
//   - The text of an error contains neither a URL nor anything that a server or a program has said.
//   - Names and texts stay text: they add no header, no variable and no mention of a chat's users.
//   - An attempt returns soon after its context has ended.

var errTimeout = errors.New("it has not answered in time")

// deliver delivers a message. A heartbeat gets a request without it. output is the end of what a failed program has
// printed.
func deliver(ctx context.Context, web webClient, to conf.Destination, m *message.Notice) (output string, err error) {
	switch to.Kind {
	case conf.Heartbeat:
		return "", web.request(ctx, to.Address(), nil)
	case conf.Webhook:
		return "", web.request(ctx, to.Address(), encode(m))
	case conf.Mail:
		return sendMail(ctx, to.Address(), m)
	}
	env := []string{"MARS_NOTIFY_KIND=" + string(m.Kind), "MARS_NOTIFY_LEVEL=" + m.Level, "MARS_NOTIFY_SUBJECT=" + oneLine(m.Subject)}
	return run(ctx, []string{to.Address()}, env, encode(m))
}

// encode returns the JSON of a message, on one line.
func encode(m *message.Notice) []byte {
	escaped := *m
	escaped.Text = chatText(m.Text)
	body, _ := json.Marshal(escaped) // it cannot fail for this type
	return append(body, '\n')
}

const zeroWidthSpace = "\u200b"

var (
	chatMarkup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "](", "]"+zeroWidthSpace+"(")
	mention    = input.Pattern(`(^|[^A-Za-z0-9])@([A-Za-z])`)
)

// chatText disarms the links and mentions of Slack, such as <!channel>, and those of Mattermost, such as @all.
func chatText(text string) string {
	return mention().ReplaceAllString(chatMarkup.Replace(text), "${1}@"+zeroWidthSpace+"${2}")
}

// oneLine replaces control characters by blanks.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, text)
}
