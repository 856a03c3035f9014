package adm

import (
	"context"

	"mars/cluster/internal/command/ops/autoops"
	"mars/cluster/internal/model/setting"
	"mars/internal/format/schema"
)

func voterVerbs() []verb {
	return []verb{setVerb(setting.Voters, setVoters, verb{
		help: "the three or five nodes that decide on automatic failover",
		about: "A voter is a full member, and needs no replica. A change needs a majority of the present voters. " +
			"If that is lost for good, switch off the nodes that do not answer, and use --force.",
		example: "marsadm set-voters a b c",
	}), getVerb(setting.Voters.Row, verb{
		help:    "print the voters",
		example: "marsadm get-voters",
		each:    getVoters,
	})}
}

func setVoters(ctx context.Context, j *job, nodes []string) error {
	return autoops.SetVoters(ctx, j.Session, nodes)
}

func getVoters(_ context.Context, j *job) error {
	j.print("%s\n", setting.VoterNames(schema.Voters.Get(j.Tree)))
	return nil
}
