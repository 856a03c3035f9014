package plan

import (
	"strings"
	"testing"

	"mars/internal/format/redact"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func TestShortenedTextFitsAndHasWholeWords(t *testing.T) {
	const start, end = "db.service did not start: FATAL: ", " (see /var/log/postgresql)"
	for _, word := range []string{"cause ", "причина ", `"<file>" `} {
		got := shortened(start + strings.Repeat(word, 200) + "last" + end)
		rest, hasStart := strings.CutPrefix(got, start+word)
		rest, hasEnd := strings.CutSuffix(rest, "last"+end)
		if !hasStart || !hasEnd || strings.ReplaceAll(rest, word, "") != "... " || encodedLength(got) > maxText {
			t.Errorf("%d bytes: %s", encodedLength(got), got)
		}
	}
	if got := shortened(strings.Repeat("ä", 500)); encodedLength(got) > maxText {
		t.Errorf("a long word takes %d bytes", encodedLength(got))
	}
}

func TestShortenedOutputStaysQuoted(t *testing.T) {
	for words := range 60 {
		got := shortened(strings.Repeat("cause ", words) + redact.QuoteOutput(strings.Repeat("row ", 100)) + " (see the log)")
		if public := redact.Public(got); strings.Contains(public, "row") || !strings.HasSuffix(public, "log)") || encodedLength(got) > maxText {
			t.Errorf("%s\nbecomes %s", got, public)
		}
	}
}

func TestReportFitsIntoLink(t *testing.T) {
	text := shortened(strings.Repeat("cause ", 200))
	full := schema.ServiceReport{
		Wish: "646fe8a61435", State: schema.ServiceFailed, Designation: 1 << 62, Check: strings.Repeat("c", 64),
		Problem: text, Unfit: text, Failure: text, Fault: text, Full: text, CheckObstacle: text,
	}
	report := fitted(full)
	if _, link := schema.Service.Of("r", "a").To(report); len(link) > symlinktree.MaxNewValue || fitted(report) != report {
		t.Errorf("%d bytes: %s", len(link), link)
	}
}
