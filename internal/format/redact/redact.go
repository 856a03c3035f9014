// Package redact removes secrets from text that is stored or passed on, such as events and support bundles.
//
// It is the second line of defence: code that knows that a value is a secret leaves it out.
package redact

import (
	"regexp"
	"strings"
)

// Mark stands for a secret that was removed.
const Mark = "[redacted]"

// shortestToken is the length of the shortest text that token or invitation can match.
const shortestToken = 46

var (
	// userInfo ends at the last "@" before the path, because people paste passwords without escaping them.
	userInfo = regexp.MustCompile(`([a-zA-Z][a-zA-Z0-9+.-]*://)[^\s"]*@`)
	// webPath is the path and the query of an HTTP address, which webhooks and signed addresses use as their password.
	webPath    = regexp.MustCompile(`(?i)(https?://[^/?\s"']+)[/?][^\s"]+`)
	webAddress = regexp.MustCompile(`(?i)https?://[^\s"]+`)
	// assignment is a value whose name says that it is secret.
	assignment = regexp.MustCompile(
		`(?i)((?:password|passwd|passphrase|token|secret[_-]?(?:access[_-]?)?key|access[_-]?key(?:[_-]?id)?|api[_-]?key|credentials?)=)[^\s&"]+`)
	// token is what marsadm invite prints, and invitation what marsadm setup --invite does.
	token      = regexp.MustCompile(`\b[a-z2-7]{26}\.[a-z2-7]{52}\b`)
	invitation = regexp.MustCompile(`\bmars1\.[A-Za-z0-9_-]{40,}`)
	privateKey = regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|$)`)
)

// Text returns text without the secrets that their form reveals.
func Text(text string) string {
	if strings.Contains(text, "://") {
		text = userInfo.ReplaceAllString(text, "${1}"+Mark+"@")
		text = webPath.ReplaceAllString(text, "${1}/"+Mark)
	}
	if strings.Contains(text, "=") {
		text = assignment.ReplaceAllString(text, "${1}"+Mark)
	}
	text = Tokens(text)
	if strings.Contains(text, "PRIVATE KEY") {
		text = privateKey.ReplaceAllString(text, Mark)
	}
	return text
}

// Tokens returns text without the tokens that admit a node.
func Tokens(text string) string {
	if len(text) < shortestToken {
		return text
	}
	return invitation.ReplaceAllString(token.ReplaceAllString(text, Mark), Mark)
}

// WebAddresses returns text without HTTP addresses. Even the host of a webhook can be its secret.
func WebAddresses(text string) string { return webAddress.ReplaceAllString(text, Mark) }
