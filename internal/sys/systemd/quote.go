package systemd

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"mars/internal/format/input"
)

// The value of a variable stays text: in a command it becomes one word, and nowhere a specifier or another line. A value
// with special characters is refused where its meaning depends on another program, as inside sh -c '...'.

// plainValue matches values that mean nothing special to systemd or a shell. Names of mount units have \x2d for a dash.
var plainValue = input.Pattern(`^([\pL\pN_./:@+=,-]|\\x2d)*$`)

// comment matches a line of a script that is a comment.
var comment = input.Pattern(`(?m)^\s*#.*\n`)

// wordLists are the variables whose values are words, separated by spaces.
var wordLists = map[string]bool{"volumes": true, "devs": true}

// quoteVariable returns the value of a variable as text after before.
func quoteVariable(quote func(before, value string) (string, error), before, name, value string) (_ string, err error) {
	words := []string{value}
	if wordLists[name] {
		words = strings.Split(value, " ")
	}
	for i, w := range words {
		if strings.ContainsFunc(w, unicode.IsControl) {
			return "", fmt.Errorf("%q has a control character", w)
		}
		if !plainValue().MatchString(w) {
			if words[i], err = quote(before, w); err != nil {
				return "", err
			}
		}
	}
	return strings.Join(words, " "), nil
}

// quoteInputs returns the result of a macro text in which each input is quoted like a variable. The rest is text of the
// template, and stays. An input of several lines is a list, because a link has only one line.
func quoteInputs(quote func(before, value string) (string, error), before, result string, inputs []string) (string, error) {
	special := slices.DeleteFunc(strings.Split(strings.Join(inputs, "\n"), "\n"), func(v string) bool {
		return onlySpaces(v) || !strings.Contains(result, v)
	})
	slices.SortFunc(special, func(a, b string) int { return len(b) - len(a) })
	var out strings.Builder
	out.WriteString(before)
	for result != "" {
		i := slices.IndexFunc(special, func(v string) bool { return strings.HasPrefix(result, v) })
		if i < 0 {
			out.WriteByte(result[0])
			result = result[1:]
			continue
		}
		quoted, err := quoteVariable(quote, out.String(), "", special[i])
		if err != nil {
			return "", err
		}
		out.WriteString(quoted)
		result = result[len(special[i]):]
	}
	return out.String()[len(before):], nil
}

// lastLine returns the unfinished line of a text, together with the lines that it continues.
func lastLine(text string) string {
	for end := len(text); ; {
		i := strings.LastIndexByte(text[:end], '\n')
		if i <= 0 || text[i-1] != '\\' {
			return text[i+1:]
		}
		end = i
	}
}

// openQuote returns the quotation mark that is open at the end of a text; 0 if none is.
func openQuote(line string) (open byte) {
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\' && open != '\'':
			i++
		case c == open:
			open = 0
		case open == 0 && (c == '\'' || c == '"' || c == '`'):
			open = c
		}
	}
	return open
}

// onlySpaces reports whether spaces are the only special characters of a value. Double quotes are written for them.
func onlySpaces(value string) bool {
	return plainValue().MatchString(strings.ReplaceAll(value, " ", ""))
}

func errInQuotes(value string) error {
	return fmt.Errorf("%q has special characters, so it cannot stand inside quotes; pass it as a word of its own", value)
}

func quoteInUnit(before, value string) (string, error) {
	line := strings.TrimSpace(lastLine(before))
	switch {
	case !strings.HasPrefix(line, "Exec") && !strings.HasPrefix(line, "Environment="):
		if strings.HasSuffix(value, `\`) {
			return "", fmt.Errorf("%q ends with a backslash", value)
		}
		return strings.ReplaceAll(value, "%", "%%"), nil
	case openQuote(line) == '"' && onlySpaces(value):
		return value, nil
	case openQuote(line) != 0:
		return "", errInQuotes(value)
	case strings.HasPrefix(line, "Exec"):
		value = strings.ReplaceAll(value, "$", "$$")
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%").Replace(value) + `"`, nil
}

func quoteInScript(before, value string) (string, error) {
	switch openQuote(comment().ReplaceAllString(before, "")) { // a quote can span lines
	case 0:
		if strings.Contains(before, "<<") && strings.ContainsAny(value, "$`") { // it may be in a here document
			break
		}
		return input.ShellWord(value), nil
	case '"':
		if onlySpaces(value) {
			return value, nil
		}
	}
	return "", errInQuotes(value)
}
