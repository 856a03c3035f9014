package cli

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
)

// An excluded node still has the cluster secret, so that must not admit it under a new name.
func TestExclusionRequiresTokens(t *testing.T) {
	key := strings.Repeat("c", 52)
	for _, c := range []struct {
		node, command string
		admission     string // the value of the link before; "": it is missing
		want          bool
	}{
		{"hosta", "set-key hostc none", "", true},
		{"hosta", "leave-cluster --host=hostc --force", "", true},
		{"hosta", "lowlevel-delete-host hostc", "", true},
		{"hosta", "set-key hostc none", "0", false},
		{"hosta", "set-key hostc " + strings.Repeat("d", 52), "", false},
		{"hostc", "leave-cluster --force", "", false},
	} {
		t.Run(c.command, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, c.node)
			r.use("pair")
			r.put(newNode + "\ntodo-global/key-hostc -> " + key)
			if c.admission != "" {
				r.put(schema.TokenRequired.Path + " -> " + c.admission)
			}
			res := r.ok(strings.Fields(c.command)...)
			if got := schema.TokenRequired.Get(r.tree()); got != c.want {
				t.Errorf("tokens are required: %v, want %v", got, c.want)
			}
			if told := strings.Contains(res.out, "only with a token"); told != c.want {
				t.Errorf("the output is %q", res.out)
			}
			if warned := strings.Contains(res.err, "can join under a new name"); warned != (c.admission == "0") {
				t.Errorf("the warnings are %q", res.err)
			}
		})
	}
}
