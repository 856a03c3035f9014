package input

import "strings"

// plainInShell are the characters that a shell takes as they are.
const plainInShell = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_@%+=:,./-"

// ShellWord returns a text as a user has to type it, so that a shell passes it on as one word.
func ShellWord(text string) string {
	if text != "" && strings.Trim(text, plainInShell) == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// ShellWords returns texts as a user has to type them, so that a shell passes each on as one word.
func ShellWords(texts ...string) string {
	words := make([]string, len(texts))
	for i, text := range texts {
		words[i] = ShellWord(text)
	}
	return strings.Join(words, " ")
}

var shellWords = Pattern(`^(?:[ ` + plainInShell + `]|'[^']*'|\\')*$`)

// IsShellWords reports whether a shell only splits a line into words, and removes its quotes. That is true for each
// result of ShellWords.
func IsShellWords(line string) bool { return shellWords().MatchString(line) }
