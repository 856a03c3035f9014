package cli

import (
	"strings"
	"testing"
)

// The help for every command fits on a screen, and has the usage and an example of that command.
func TestHelpFitsAScreen(t *testing.T) {
	r := newRig(t, "hosta")
	for _, g := range groups() {
		for _, v := range g.verbs {
			if strings.HasPrefix(v.help, "ignored") || strings.HasPrefix(v.help, "refused") || v.name == "view" {
				continue
			}
			text := r.ok("help", v.name).out
			lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
			if n := len(lines) - strings.Count(optionHelp(&v), "\n"); n > 23 {
				t.Errorf("help %s has %d lines before its options, want at most 23", v.name, n)
			}
			for _, l := range lines {
				if len(l) > 110 || (len(l) > 80 && !strings.HasPrefix(l, "  marsadm") && !strings.HasPrefix(l, "marsadm [options]")) {
					t.Errorf("help %s has a line of %d characters: %s", v.name, len(l), l)
				}
			}
			if !strings.HasPrefix(lines[0], "marsadm [options] "+v.name) || len(lines) < 3 || strings.TrimSpace(lines[2]) == "." {
				t.Errorf("help %s does not begin with its usage and a description: %q", v.name, lines)
			}
			if !strings.HasPrefix(v.name, "dump-") && !strings.Contains(text, "\nExample:\n  ") {
				t.Errorf("help %s has no example", v.name)
			}
		}
	}
}

// The parser accepts the words and options of every example.
func TestExamplesParse(t *testing.T) {
	for _, d := range allVerbs() {
		name := d.name
		for line := range strings.SplitSeq(d.example, "&&") {
			_, line, ok := strings.Cut(line, "marsadm ")
			if !ok || strings.ContainsAny(line, "'()") {
				continue
			}
			line, _, _ = strings.Cut(line, " | ")
			n, err := normalise(strings.Fields(line))
			if err != nil {
				t.Errorf("%s: %q: %v", name, line, err)
				continue
			}
			v, _ := verbOf(n)
			if v == nil {
				t.Errorf("%s: no command %q", name, n.command)
				continue
			}
			values, err := parseOptions(n)
			must(t, err)
			if warnings, err := v.keepDeclared(values, n.words); err != nil || len(warnings) > 0 {
				t.Errorf("%s: %q: %v, %q", name, line, err, warnings)
			}
			words := len(n.words)
			if v.res == oneRes || (v.res == optRes && words > 0) {
				words--
			}
			if words < v.min || (v.max >= 0 && words > v.max) {
				t.Errorf("%s: %q has a wrong number of words", name, line)
			}
		}
	}
}
