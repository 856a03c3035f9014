package plan

import (
	"encoding/json"
	"strings"

	"mars/internal/format/redact"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// maxText is how many bytes each text of a report can take as JSON.
const maxText = 300

// fitted shortens the texts of a report further while that is too long for a link.
func fitted(report schema.ServiceReport) schema.ServiceReport {
	const step = 30
	for limit := maxText - step; limit > 0 && encodedLength(report) > symlinktree.MaxNewValue; limit -= step {
		for _, text := range []*string{&report.Problem, &report.Unfit, &report.Failure, &report.Fault, &report.Full, &report.CheckObstacle} {
			*text = shortenedTo(*text, limit)
		}
	}
	return report
}

func shortened(text string) string { return shortenedTo(text, maxText) }

// shortenedTo leaves out whole words of a long text. Its beginning tells what has failed and why, and its end has the
// last cause of a chain, or the log.
func shortenedTo(text string, limit int) string {
	const gap = " ... "
	if encodedLength(text) <= limit {
		return text
	}
	head, tail := text, text
	for encodedLength(tail) > limit/3 {
		tail = withoutFirstWord(tail)
	}
	tail = redact.Requote(tail)
	for head != "" && encodedLength(redact.Requote(head)+gap+tail) > limit {
		head = withoutLastWord(head)
	}
	return redact.Requote(head) + gap + tail
}

// withoutFirstWord removes only a character from a text that has a single word.
func withoutFirstWord(text string) string {
	if _, rest, found := strings.Cut(text, " "); found {
		return rest
	}
	return string([]rune(text)[1:])
}

// withoutLastWord removes only a character from a text that has a single word.
func withoutLastWord(text string) string {
	if blank := strings.LastIndex(text, " "); blank > 0 {
		return text[:blank]
	}
	chars := []rune(text)
	return string(chars[:len(chars)-1])
}

func encodedLength(value any) int {
	encoded, _ := json.Marshal(value) // it cannot fail for a text or a report
	return len(encoded)
}
