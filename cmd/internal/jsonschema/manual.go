package main

import (
	"regexp"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
)

var (
	codeSpan = regexp.MustCompile("`([^`]+)`")
	link     = regexp.MustCompile(`\[([^]]+)\]\([^)]+\)`)
)

// row is what the tables of the manual say about a key.
type row struct {
	description string
	examples    []string // in YAML
}

// readRows returns the rows of the section about the keys, by key.
func readRows(manual string) map[string]row {
	_, section, _ := strings.Cut(manual, "\n## Keys\n")
	section, _, _ = strings.Cut(section, "\n## ")
	rows := make(map[string]row)
	for line := range strings.Lines(section) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		if !strings.HasPrefix(line, "| `") || len(cells) < 2 {
			continue
		}
		r := row{description: sentence(cells[1])}
		if len(cells) > 2 {
			examples, _, _ := strings.Cut(cells[2], ". ") // the names of further options follow
			r.examples = codeIn(examples)
		}
		rows[strings.Trim(cells[0], "`")] = r
	}
	return rows
}

func codeIn(cell string) (spans []string) {
	for _, match := range codeSpan.FindAllStringSubmatch(cell, -1) {
		spans = append(spans, match[1])
	}
	return spans
}

func sentence(cell string) string {
	text := []rune(strings.ReplaceAll(link.ReplaceAllString(cell, "$1"), "`", ""))
	text[0] = unicode.ToUpper(text[0])
	return strings.TrimSuffix(string(text), ".") + "."
}

// values returns the examples as JSON has them.
func (r row) values() (list []any, err error) {
	for _, example := range r.examples {
		var value any
		if err := yaml.Unmarshal([]byte(example), &value); err != nil {
			return nil, err
		}
		list = append(list, value)
	}
	return list, nil
}
