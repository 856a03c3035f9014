package redact

import (
	"strconv"
	"strings"
	"testing"
)

func TestPublic(t *testing.T) {
	for text, want := range map[string]string{
		"failed: " + QuoteOutput("row 7") + " (see log)":          "failed: [redacted] (see log)",
		QuoteOutput("a ”quoted“ row\nand more") + " ends":         "[redacted] ends",
		QuoteOutput("one") + " and " + QuoteOutput("two"):         "[redacted] and [redacted]",
		strconv.Quote("failed: " + QuoteOutput(`"row"`)):          `"failed: [redacted]"`,
		"failed: “wrapped\n    row”, so\n  action":                "failed: [redacted], so\n  action",
		"failed: “cut of\nnext line":                              "failed: [redacted]\nnext line",
		"no output, but https://example.org/hook and \"a quote\"": "no output, but https://example.org/[redacted] and \"a quote\"",
	} {
		if got := Public(text); got != want {
			t.Errorf("Public(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestRequote(t *testing.T) {
	message := []rune("a " + QuoteOutput("XXX") + " b " + QuoteOutput("XXX") + " c")
	for cut := range message {
		head, tail := Requote(string(message[:cut])), Requote(string(message[cut:]))
		if got := Public(head + " | " + tail); strings.Contains(got, "X") || !strings.Contains(got, "|") {
			t.Errorf("a cut at %d leaves %q", cut, got)
		}
	}
}
