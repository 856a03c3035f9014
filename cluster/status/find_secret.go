package status

import (
	"mars/cluster/internal/admission/oldsecret"
	"mars/cluster/internal/state/message"
)

// oldSecret reports a node that runs, and cannot remove the old cluster secret from its file.
func (x *finder) oldSecret(host string) {
	if file, cause := oldsecret.Read(x.c.Tree, host); file != "" && x.c.Alive(host) {
		x.add("old-secret-stays", message.OfNode(host).Link(message.KeyOldSecret), "member", host, "file", file,
			"cause", cause, "repair", oldsecret.Repair)
	}
}
