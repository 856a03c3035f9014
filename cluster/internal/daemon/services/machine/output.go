package machine

import (
	"strings"
	"unicode"
)

// maxOutput is how many bytes an outputTail keeps.
const maxOutput = 4096

// outputTail keeps the end of the output of a program, however much that writes.
type outputTail struct{ text []byte }

func (o *outputTail) Write(p []byte) (int, error) {
	o.text = append(o.text, p...)
	o.text = o.text[max(0, len(o.text)-maxOutput):]
	return len(p), nil
}

func (o *outputTail) lastLineOr(none string) string {
	lines := printableLines(string(o.text))
	if len(lines) == 0 {
		return none
	}
	return lines[len(lines)-1]
}

// printableLines returns the lines of a text that are not empty, in a form that is safe for a terminal.
func printableLines(text string) (lines []string) {
	for line := range strings.Lines(strings.ToValidUTF8(text, "?")) {
		words := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
		if len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}
