package systemd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxExpanded limits the length of an expanded template in bytes.
const maxExpanded = 4 << 20

// maxDepth bounds nested placeholders.
const maxDepth = 20

// expander replaces the placeholders of names and texts.
type expander struct {
	vars           Vars
	escape, incape string
	eval           func(text string, vars Vars, observe func(string)) (string, error)
	depth          int
	inputs         []string // the variables and the values from the tree that the last eval could print
	// quote returns the value of a variable as text at the end of what is expanded so far; nil: as it is.
	quote func(before, value string) (string, error)
}

// expand replaces all placeholders. An escape character without a placeholder stays as it is: names of instances (getty@tty1.service)
// have one.
func (x *expander) expand(text string) (string, error) {
	x.depth++
	if x.depth > maxDepth {
		return "", fmt.Errorf("placeholders are nested more than %d deep", maxDepth)
	}
	defer func() { x.depth-- }()
	var b strings.Builder
	for {
		i := strings.Index(text, x.escape)
		if i < 0 {
			b.WriteString(text)
			break
		}
		b.WriteString(text[:i])
		text = text[i:]
		word, arg, length, err := x.call(text)
		if err != nil {
			return "", err
		}
		if length == 0 {
			b.WriteString(x.escape)
			text = text[len(x.escape):]
			continue
		}
		value, err := x.value(word, arg)
		if err != nil {
			return "", err
		}
		switch {
		case x.depth > 1 || x.quote == nil:
		case word == "":
			value, err = quoteVariable(x.quote, b.String(), arg, value)
		case word == "eval":
			value, err = quoteInputs(x.quote, b.String(), value, x.inputs)
		}
		if err != nil {
			return "", fmt.Errorf("%s%s{%.60s}: %w", x.escape, word, arg, err)
		}
		b.WriteString(value)
		if b.Len() > maxExpanded {
			return "", fmt.Errorf("the result is longer than %d bytes", maxExpanded)
		}
		text = text[length:]
	}
	return b.String(), nil
}

// call parses a placeholder at the start of text. length is 0 if there is none.
func (x *expander) call(text string) (word, arg string, length int, err error) {
	rest := text[len(x.escape):]
	for _, w := range []string{"", "escvar", "esc", "verbatim", "eval"} {
		if !strings.HasPrefix(rest, w+"{") {
			continue
		}
		depth := 0
		for i := len(w); i < len(rest); i++ {
			switch rest[i] {
			case '{':
				depth++
			case '}':
				depth--
			}
			if depth == 0 {
				return w, rest[len(w)+1 : i], len(x.escape) + i + 1, nil
			}
		}
		return "", "", 0, fmt.Errorf("%s%s{ without its }", x.escape, w)
	}
	return "", "", 0, nil
}

func (x *expander) value(word, arg string) (string, error) {
	switch word {
	case "verbatim":
		return arg, nil
	case "eval":
		if x.eval == nil {
			return "", fmt.Errorf("%seval{%.60s}: there is no macro language here", x.escape, arg)
		}
		x.inputs = slices.Collect(maps.Values(x.vars))
		return x.eval(arg, x.vars, func(value string) { x.inputs = append(x.inputs, value) })
	case "esc":
		text, err := x.expand(arg)
		return EscapePath(text), err
	}
	name, err := x.expand(arg)
	if err != nil {
		return "", err
	}
	v, ok := x.vars[name]
	if !ok {
		return "", fmt.Errorf("unknown variable %q", name)
	}
	if word == "escvar" {
		v = EscapePath(v)
	}
	return v, nil
}
