package redact

import (
	"regexp"
	"strings"
)

// The output of an application or a health check can contain anything. A message has it between these marks, which
// neither JSON nor a line of the journal escapes, so that it can be found again wherever the message ends up.
const (
	outputBegin = "“"
	outputEnd   = "”"
)

var (
	// quotedOutput continues in indented lines, because screens wrap a message. Its end can have been cut off.
	quotedOutput = regexp.MustCompile(outputBegin + `(?:[^` + outputEnd + `\n]|\n +)*` + outputEnd + `?`)
	plainQuotes  = strings.NewReplacer(outputBegin, `"`, outputEnd, `"`, "\n", " ")
)

// QuoteOutput returns the output of a program as a part of a message. Public removes it again.
func QuoteOutput(output string) string {
	return outputBegin + plainQuotes.Replace(output) + outputEnd
}

// Requote restores the marks of QuoteOutput in the beginning or the end of a message that was cut.
func Requote(part string) string {
	begin, end := strings.Index(part, outputBegin), strings.Index(part, outputEnd)
	if end >= 0 && (begin < 0 || end < begin) {
		part = outputBegin + part
	}
	if strings.LastIndex(part, outputBegin) > strings.LastIndex(part, outputEnd) {
		part += outputEnd
	}
	return part
}

// Public is like Text, and also removes what QuoteOutput has quoted. It is for events, notifications and support
// bundles.
func Public(text string) string {
	if strings.Contains(text, outputBegin) {
		text = quotedOutput.ReplaceAllString(text, Mark)
	}
	return Text(text)
}
