package cli

import (
	"context"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
)

func notifyVerbs() []verb {
	return []verb{{
		name: "notify-test", suggestFor: "test-notify sendmail alert",
		help: "send a test message to each destination of this node's notifications",
		about: "marsd sends it, and the heartbeat URL gets a request. The command fails if a destination does not " +
			"accept it, and status then warns until a later message arrives. A mail counts as accepted when sendmail " +
			"has taken it, so look for it in the mailbox. Each node has its own settings: run it on all of them.",
		example: "marsadm notify-test",
		run:     testNotifications,
	}}
}

func testNotifications(ctx context.Context, s *session, _ []string) error {
	if s.Host != s.Node {
		return refusal.Usage("notify-test works only on this machine, so it takes no --host")
	}
	return ops.TestNotifications(ctx, s.Session)
}
