package status

import (
	"mars/internal/oldsecret"
	"mars/symlinktree"
)

// oldSecret reports a node that runs, and cannot remove the old cluster secret from its file.
func (x *finder) oldSecret(host string) {
	link := symlinktree.ActualPath(host, "msg-"+oldsecret.Key)
	if file, cause := oldsecret.Parse(MessageText(x.c.Tree, link)); file != "" && x.c.Alive(host) {
		x.add("old-secret-stays", link, "member", host, "file", file, "cause", cause, "repair", oldsecret.Repair)
	}
}
