package status

import (
	"slices"
	"strings"

	"mars/internal/format/input"
)

// An administrator pastes advice into a shell of root, and its values can come from other nodes. So each value in a
// command is quoted as one word, with two exceptions.

// wholeCommand is the word whose value is a command line. The finder that assembles it quotes each part that is not a
// checked name, with input.ShellWord.
const wholeCommand = "command"

// wordLists are the words whose value is several arguments, as input.ShellWords joins them.
var wordLists = []string{"desired", "disks", "live", "lostdisk", "memberdisk", "names", "nodes", "own"}

var (
	placeholder = input.Pattern(`\{\w+\}`)
	// beforeArgument matches the part of a sentence that an argument of marsadm follows.
	beforeArgument = input.Pattern(`\bmarsadm [^.,;:]*[ =]$`)
)

// fill replaces the words in braces by their values.
func fill(row Condition, values map[string]string) Condition {
	always := func(string) bool { return true }
	row.Action = fillText(row.Action, values, always)
	for _, text := range []*string{&row.Problem, &row.Effect, &row.On} {
		*text = fillText(*text, values, beforeArgument().MatchString)
	}
	return row
}

// fillText fills one text. inCommand gets the text before a word, and reports whether that word is part of a command.
func fillText(text string, values map[string]string, inCommand func(before string) bool) string {
	var out strings.Builder
	copied := 0
	for _, match := range placeholder().FindAllStringIndex(text, -1) {
		start, end := match[0], match[1]
		word := text[start+1 : end-1]
		value, known := values[word]
		if !known {
			continue
		}
		if inCommand(text[:start]) {
			value = forShell(word, value)
		}
		out.WriteString(text[copied:start])
		out.WriteString(value)
		copied = end
	}
	out.WriteString(text[copied:])
	return out.String()
}

// forShell returns the value of a word as it stands in a command.
func forShell(word, value string) string {
	if word == wholeCommand {
		return value
	}
	if slices.Contains(wordLists, word) && input.IsShellWords(value) {
		return value
	}
	return input.ShellWord(value)
}
