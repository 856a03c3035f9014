package wording

import (
	"strings"
	"unicode/utf8"
)

// Wrap breaks a text into lines. The first one is indented by first, the others by rest.
func Wrap(first, text, rest string, width int) string {
	var b strings.Builder
	indent := first
	line := indent
	for w := range strings.FieldsSeq(text) {
		if len(line) > len(indent) && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(w) > width {
			b.WriteString(line + "\n")
			indent = rest
			line = indent
		}
		if len(line) > len(indent) {
			line += " "
		}
		line += w
	}
	return b.String() + line + "\n"
}
