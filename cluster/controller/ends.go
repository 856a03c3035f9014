package controller

import (
	"context"
	"slices"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/membership"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const (
	// finishDelay is the time that marsadm gets to finish its own command. It does no harm if both work at the same time.
	finishDelay = 2 * time.Second
	// finishRetry is the pause after a failure.
	finishRetry = 30 * time.Second
)

// finishEnds completes the delete-resource and leave-resource commands of this node that were killed. It also deletes
// the remains of a resource that was deleted without contact.
func finishEnds(node Node) *Controller {
	due := func(res string) bool { return hasEndToFinish(node.Tree, symlinktree.Resource(res), node.Tree.Node()) }
	return &Controller{
		Name: "finish-ends",
		Keys: func() []string { return lists.Filter(node.Resources(), due) },
		Concerns: func(at schema.Place) []string {
			if at.Res == "" || !due(string(at.Res)) {
				return nil
			}
			return []string{string(at.Res)}
		},
		Delay:   finishDelay,
		Backoff: wait.Backoff{Min: finishRetry, Max: finishRetry},
		Reconcile: func(_ context.Context, res string) (time.Duration, error) {
			if !due(res) {
				return 0, nil
			}
			err := finishEndsOf(node, symlinktree.Resource(res))
			if err != nil {
				node.Log.Error("cannot complete an interrupted command", logkey.Resource, res, logkey.Err, err)
			}
			return finishDelay, err // remains stay until the other nodes have been heard, which changes no link of res
		},
	}
}

// hasEndToFinish decides whether a node has to complete the end of a resource or of a membership. An end that is only
// announced is left alone, because its command can still be refused.
func hasEndToFinish(t symlinktree.Reader, r symlinktree.Resource, node string) bool {
	if membership.HasRemains(t, r) && !trust.IsBackup(t, node) {
		return true
	}
	return slices.ContainsFunc(membership.Ends(t, r), func(e membership.End) bool {
		return e.Node == node && e.State != membership.Announced
	})
}

func finishEndsOf(node Node, r symlinktree.Resource) error {
	s := node.Session("finish", r)
	if err := ops.DeleteRemains(s); err != nil {
		return err
	}
	return ops.FinishEnds(s, func(e membership.End) bool { return e.Node == s.Node })
}
