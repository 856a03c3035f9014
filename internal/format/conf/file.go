package conf

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"mars/internal/format/input"
)

// This file reads the file with the settings of marsd. marsd gives them their meaning. marsadm reads the few that tell
// it which node it is.

// DefaultFile is the file that the unit of marsd names.
const DefaultFile = "/etc/mars/marsd.conf"

// maxFile bounds the size of the file.
const maxFile = 1 << 20

// Line is one setting of the file, or a line that is none.
type Line struct {
	Number      int
	Name, Value string
	Err         error
}

// ReadFile returns the lines of a file, without comments and empty ones.
func ReadFile(path string) (lines []Line, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(b) > maxFile {
		return nil, fmt.Errorf("%s has more than %d bytes: no file with settings of marsd", path, maxFile)
	}
	text, err := input.Text(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for i, line := range strings.Split(text, "\n") {
		if name, value, err := parseLine(line); name != "" || err != nil {
			lines = append(lines, Line{i + 1, name, value, err})
		}
	}
	return lines, nil
}

// parseLine splits a line of the file. The name is "" for a line without a setting.
func parseLine(line string) (name, value string, err error) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' || line[0] == ';' {
		return "", "", nil
	}
	i := strings.IndexAny(line, "=:")
	lacksName := i < 0 || strings.ContainsAny(line[:i], "./") || strings.HasPrefix(line[i:], "://")
	if lacksName && MayHaveURL(line) {
		return "", "", errors.New("the line is not SETTING = VALUE")
	}
	if i < 0 {
		line, _, _ = strings.Cut(line, "#")
		return "", "", fmt.Errorf("%q is not SETTING = VALUE", strings.TrimSpace(line))
	}
	name = strings.TrimPrefix(input.Key(line[:i]), "--")
	value, err = parseValue(name, strings.TrimSpace(line[i+1:]))
	return name, value, err
}

// separateComment matches a comment that does not begin inside a word.
var separateComment = input.Pattern(`(^|\s)#.*`)

// parseValue removes quotes and a comment from the value of a setting. # belongs to a value inside quotes, and inside a
// word that can be a URL.
func parseValue(name, s string) (string, error) {
	for _, quote := range []string{`"`, `'`} {
		if !strings.HasPrefix(s, quote) {
			continue
		}
		value, rest, closed := strings.Cut(s[1:], quote)
		rest = strings.TrimSpace(rest)
		if !closed || (rest != "" && rest[0] != '#') {
			return "", errors.New("the quotes do not enclose the value") // which can be a secret
		}
		return strings.TrimSpace(value), nil
	}
	if IsSecret(name) {
		return strings.TrimSpace(separateComment().ReplaceAllString(s, "")), nil
	}
	s, _, _ = strings.Cut(s, "#")
	return strings.TrimSpace(s), nil
}
