package operation

import (
	"strings"
	"testing"
)

// TestResyncAnswer: only a complete answer of marsd makes an incremental sync possible.
func TestResyncAnswer(t *testing.T) {
	for _, c := range []struct{ text, token, why string }{
		{"ok,T,1,2", "T", ""},
		{"ok,T,1", "", `"ok,T,1"`},
		{"ok,,1,2", "", "marsd answered"},
		{"ok,T,x,2", "", "marsd answered"},
		{"ok,T,1,2,3", "", "marsd answered"},
		{"no,a log is gone, sorry", "", "a log is gone, sorry"},
		{"no,", "", "marsd answered"},
		{"", "", "marsd answered"},
	} {
		var x resync
		x.parseAnswer(c.text)
		if x.token != c.token || !strings.Contains(x.why, c.why) || (x.why == "") == (x.token == "") {
			t.Errorf("the answer %q is read as %+v", c.text, x)
		}
	}
}
