package message

import (
	"math"
	"strings"
	"testing"

	"mars/internal/format/value"
	"mars/symlinktree"
)

// Arguments can be any text. They fit into a link, and only Cause is ever shortened.
func FuzzReason(f *testing.F) {
	f.Add("resource-r0/size", `a, b "c" d="e"`, "line\nbreak \x00 \xff")
	f.Add(`a b="c`, "'`", strings.Repeat("ü\"\x01", 900))
	f.Add("", strings.Repeat("x", 2000), "")
	f.Fuzz(func(t *testing.T, name, text, cause string) {
		if name == Cause {
			return
		}
		r := DiskError.With(name, text).With(Cause, cause)
		_, link := Published{Message{"text", r}, math.MaxInt64, math.MaxInt64}.Values()
		m, err := value.ParseMessage(link)
		if invalid := symlinktree.ValidNewValue(link); err != nil || invalid != nil || ParseReason(m.Text) != r {
			t.Fatalf("%v is stored as %q: %v, %v", r, link, err, invalid)
		}
		short := len(name)+len(text) < 100
		if got := r.Arg(name); got != text && (short || got != "") {
			t.Errorf("argument %q is %q, want %q", name, got, text)
		}
		if got := r.Arg(Cause); got != cause && short && (len(cause) < 100 || !strings.HasSuffix(got, "...") || len(got) < 20) {
			t.Errorf("cause is %q, want %q", got, cause)
		}
		ParseReason(text).Arg(name)
	})
}

func TestParseReason(t *testing.T) {
	for text, want := range map[string]string{
		`new-code size="1" path="/a b"`: "/a b",
		`other cause="path=\"/a\""`:     "",
		`other path=/a`:                 "",
		`other path="/a`:                "",
		`other`:                         "",
	} {
		if got := ParseReason(text).Arg(Path); got != want {
			t.Errorf("%s: the path is %q, want %q", text, got, want)
		}
	}
}
