package cli

import (
	"strings"
	"testing"

	"mars/internal/testkit/treetext"
)

// delete-resource states the loss and asks a person. Only a yes deletes.
func TestDeletionAsks(t *testing.T) {
	for answer, want := range map[string]int{"": ExitFailed, "\n": ExitFailed, "no\n": ExitFailed, " Yes\r\n": ExitDone} {
		r := newRig(t, "hosta")
		_, base := treetext.ReadParts(t, "testdata/base/alone.txt")
		r.put(base[0].Body)
		r.put(`resource-r0/placement -> {"replicas":[{"host":"hosta","pool":"fast","id":"aaaaaaaa"}]}
			resource-r0/data-hosta -> /pool/mars.hosta/mars.r0.aaaaaaaa
			resource-r0/actual-hosta/is-attached -> 0`)
		r.env.Stdin, r.env.Person = strings.NewReader(answer), true
		res := r.run("delete-resource", "r0", "--no-wait")
		if res.code != want || !strings.Contains(res.err, "loses the data of r0 (67108864 bytes)\nDelete r0 on all nodes?") {
			t.Errorf("answer %q: %+v", answer, res)
		}
		if exists := hasLink(r.tree(), "resource-r0/size"); exists == (want == ExitDone) {
			t.Errorf("answer %q: the resource exists: %v", answer, exists)
		}
	}
}
