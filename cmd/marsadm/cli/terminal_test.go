package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

// No command lets a link control the terminal. A pipe gets the value of a link as it is.
func TestLinksCannotControlTerminal(t *testing.T) {
	const text = "x\x1b]0;TITLE\a\x1b[2J\u009by"
	r := pairRig(t, "hostb", "resource-r0/actual-hosta/msg-err-disk -> $NOW-9 $NOW-9 "+text+
		"\nresource-r0/actual-hosta/device-users -> "+text+"\nresource-r0/actual-hosta/open-count -> 1\nuserspace/note -> "+text)
	note := filepath.Join(r.root, "userspace/note")
	if got := r.run("get-link", note).out; got != text+"\n" {
		t.Errorf("a pipe gets %q", got)
	}
	r.env.OutTerminal = true
	for _, command := range []string{"tree", "show r0 --host=hosta", "show-errors r0 --host=hosta", "cat " + note, "get-link " + note} {
		res := r.run(strings.Fields(command)...)
		if got := res.out + res.err; strings.ContainsAny(got, "\x1b\a\u009b") || !strings.Contains(got, "TITLE") {
			t.Errorf("%s prints control characters, or not the text: %q", command, got)
		}
	}
}
