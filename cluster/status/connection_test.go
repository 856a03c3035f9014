package status

import (
	"strings"
	"testing"

	"mars/cluster/model/message"
)

// A primary that refuses the key of a member runs, so a failover would split the brain.
func TestRefusedKeyIsNoSilence(t *testing.T) {
	const stamps = "900.000000000 900.000000000 "
	source := message.OfNode("b")
	key := message.KeyConnection + "a"
	reason := message.KeyRejected.With(message.NodeKey, "newkey")
	list := flushFindings("b", []string{"a 1a100 dead", "b 1a100"},
		"/"+source.Link(key)+"="+stamps+"no connection",
		"/"+source.ReasonLink(key)+"="+stamps+reason.String())

	if first := list[0]; first.Action != "marsadm set-key b newkey" || first.On != "a" {
		t.Errorf("the first finding is %+v, want set-key on a", first)
	}
	for _, f := range list {
		if strings.Contains(f.Effect+f.Action, "marsadm failover") {
			t.Errorf("%+v advises a failover", f)
		}
	}
}
