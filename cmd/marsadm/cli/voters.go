package cli

import (
	"context"

	"mars/cluster/command/ops"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
)

func voterVerbs() []verb {
	return []verb{setVerb(setting.Voters, setVoters, verb{
		help: "set the three or five nodes that decide on automatic failover",
		about: "A voter must be a full node, but needs no replica; a voter without one is a witness. A change needs " +
			"a quorum of the current voters. If the quorum is lost for good, switch off the unreachable nodes, and " +
			"use --force.",
		example: "marsadm set-voters a b c",
	}), getVerb(setting.Voters.Row, verb{
		help:    "print the voters",
		example: "marsadm get-voters",
		each:    getVoters,
	})}
}

func setVoters(ctx context.Context, j *job, nodes []string) error {
	return ops.SetVoters(ctx, j.Session, nodes)
}

func getVoters(_ context.Context, j *job) error {
	j.print("%s\n", setting.VoterNames(schema.Voters.Get(j.Tree)))
	return nil
}
