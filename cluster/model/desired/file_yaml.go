package desired

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
)

// Limits of a file.
const (
	MaxSize     = 1 << 20 // bytes
	maxValues   = 500_000 // with each use of an alias
	maxMerges   = 8       // within each other
	maxText     = 500     // bytes of a key or a value
	maxMistakes = 20      // the number of mistakes that are reported
)

// decode returns the only document of a file.
func decode(file []byte) (root *yaml.Node, err error) {
	if len(file) > MaxSize {
		return nil, fmt.Errorf("the file has more than %s", input.FormatSize(MaxSize))
	}
	text, err := input.Text(file)
	if err != nil {
		return nil, err
	}
	// Comments can have another encoding, and text from a web page has no-break spaces.
	text = strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\u00a0", " ")
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if rest := strings.TrimLeft(line, " \t"); rest == "" || rest[0] == '#' {
			lines[i] = ""
		}
	}
	for d := yaml.NewDecoder(strings.NewReader(strings.Join(lines, "\n"))); ; {
		var doc yaml.Node
		switch err := d.Decode(&doc); {
		case err == io.EOF && root == nil:
			return nil, errors.New("the file is empty")
		case err == io.EOF:
			return root, nil
		case err != nil:
			return nil, syntaxError(lines, err)
		case isNull(doc.Content[0]):
		case root != nil:
			return nil, fmt.Errorf("line %d: a second document begins, but a file has only one", doc.Line)
		default:
			root = doc.Content[0]
		}
	}
}

func syntaxError(lines []string, err error) error {
	if i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(strings.TrimLeft(line, " "), "\t") }); i >= 0 {
		return fmt.Errorf("line %d: YAML is indented with spaces, not with tabs", i+1)
	}
	return err
}

func isNull(n *yaml.Node) bool { return n.Tag == "!!null" }

// reader walks a document, and collects its mistakes. It takes each value as text, so that no and 1e3 stay names.
type reader struct {
	values   int
	mistakes []error
	lines    map[string]int
}

// entry is a key with its value.
type entry struct {
	name, path string
	line       int
	value      *yaml.Node
}

const formHint = "marsadm export prints a valid file"

func (r *reader) fail(e entry, hint, format string, args ...any) {
	if len(r.mistakes) < maxMistakes {
		where := strings.TrimSuffix(fmt.Sprintf("line %d: %s", e.line, e.path), ": ")
		r.mistakes = append(r.mistakes, &refusal.UsageError{Reason: where + ": " + fmt.Sprintf(format, args...), Hint: hint})
	}
}

// check records an error of a value.
func (r *reader) check(e entry, err error) {
	if err != nil {
		r.fail(e, formHint, "%v", err)
	}
}

// resolve follows an alias. After too many values it returns empty ones, which ends the walk.
func (r *reader) resolve(n *yaml.Node) *yaml.Node {
	r.values++
	if r.values > maxValues {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	}
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// items returns the values of a list, or any other value alone.
func (r *reader) items(n *yaml.Node) (list []*yaml.Node) {
	if n.Kind != yaml.SequenceNode {
		return []*yaml.Node{n}
	}
	for i := 0; i < len(n.Content) && r.values <= maxValues; i++ {
		list = append(list, r.resolve(n.Content[i]))
	}
	return list
}

// entries returns the entries of a mapping, with those that << merges. spell returns the usual form of a key.
func (r *reader) entries(of entry, spell func(string) string) (list []entry) {
	taken := map[string]bool{}
	var add func(n *yaml.Node, depth int)
	add = func(n *yaml.Node, depth int) {
		if depth > maxMerges {
			r.fail(of, formHint, "more than %d merges are nested", maxMerges)
			return
		} else if n.Kind != yaml.MappingNode && !isNull(n) {
			r.fail(of, "write a blank after each colon, and no dash before a key", "KEY: VALUE is expected")
			return
		}
		var merged []*yaml.Node
		first := map[string]int{}
		for i := 0; i+1 < len(n.Content) && r.values <= maxValues; i += 2 {
			key := r.resolve(n.Content[i])
			name := spell(key.Value[:min(len(key.Value), maxText)])
			e := entry{name, strings.TrimPrefix(of.path+"."+name, "."), n.Content[i].Line, r.resolve(n.Content[i+1])}
			switch {
			case key.Tag == "!!merge":
				merged = append(merged, r.items(e.value)...)
			case first[name] > 0:
				r.fail(e, "remove one of them", "line %d has this key already", first[name])
			case !taken[name]:
				list = append(list, e)
				taken[name] = true
				r.lines[e.path] = e.line
			}
			first[name] = e.line
		}
		for _, m := range merged {
			add(m, depth+1)
		}
	}
	add(of.value, 0)
	return list
}

// text passes a value, or the items of a list, to parse.
func (r *reader) text(e entry, parse func(string) error) {
	var text string
	for _, n := range r.items(e.value) {
		switch {
		case n.Kind != yaml.ScalarNode, !strings.HasPrefix(n.Tag, "!!"):
			r.fail(e, formHint, "a plain value is expected, without a nested list, a mapping or a tag")
			return
		case len(text)+len(n.Value) > maxText:
			r.fail(e, formHint, "a plain value of at most %d bytes is expected", maxText)
			return
		case !isNull(n):
			text += " " + input.Unquote(n.Value)
		}
	}
	text = strings.Join(strings.Fields(text), " ")
	if text == "" {
		r.fail(e, "leave the key out, or give it a value", "the value is missing")
		return
	}
	r.check(e, parse(text))
}
