package cli

import (
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
)

var (
	optBackup = textOption(option{name: "backup", value: "RES,...", repeated: addsUp, strict: true,
		help: "as a backup node that may store these resources"})
	optValid = textOption(option{name: "valid", value: "SPAN", complete: offer("15m", "2h"), help: "how long the token is valid (15m)"})
)

func admissionVerbs() []verb {
	return []verb{{
		name: "invite", args: "NODE", suggestFor: "node-add",
		help: "print a command that lets a new node join once, without copying the cluster secret",
		about: "The token works for one node of that name, and only with this node. It expires after 15 minutes, or " +
			"after --valid (at most 24h). With --backup the new node does not get the cluster secret, stores only " +
			"the listed resources, and cannot administer the cluster. Use --force to invite a machine that replaces " +
			"a node of the cluster.",
		example: "marsadm invite hostc --backup r0,r1",
		bare:    "It prints the token as text also with --json.",
		options: uses(optBackup, optValid),
		min:     1, max: 1, run: invite,
	}, setVerb(setting.Key, setKey, verb{
		help: "replace or revoke the key of a node",
		about: "The key of a node is pinned when it joins. A reinstalled machine has a new key, which join-cluster " +
			"and why show. The value none revokes the key: the node gets no more data and its changes are ignored, " +
			"even while it is running. From then on the cluster admits only invited nodes, unless you have run " +
			"set-admission secret.",
		example: "marsadm set-key hostb none",
	}), setVerb(setting.Backup, setBackup, verb{
		help:    "set the resources that a backup node may store",
		about:   "The list replaces the previous one. To store a resource on the backup node, then run join-resource there.",
		example: "marsadm set-backup hostc r0,r1,r2",
	}), setVerb(setting.Admission, setAdmission, verb{
		help: "set whether a new node needs a token, or only the cluster secret",
		about: "With the value token, the cluster secret alone lets a machine neither join nor read the tree, even " +
			"if it was a member. A cluster from setup has that value. One from create-cluster gets it when you revoke the " +
			"key of a node or remove another node, unless you have set the value secret. merge-cluster needs the value " +
			"secret in both clusters.",
		example: "marsadm set-admission token",
	})}
}

// validity returns the value of --valid.
func (s *session) validity(standard time.Duration) (time.Duration, error) {
	if !optValid.given(s) {
		return standard, nil
	}
	span, err := input.Span(optValid.of(s))
	if err != nil {
		return 0, refusal.Usage("--valid: %v", err)
	}
	return span, nil
}

func invite(ctx context.Context, s *session, args []string) (err error) {
	o := ops.InviteOptions{Backup: optBackup.given(s), Resources: setting.ResourceList(optBackup.of(s))}
	if o.Valid, err = s.validity(ops.DefaultTokenValidity); err != nil {
		return err
	}
	token, err := ops.Invite(ctx, s.Session, args[0], o)
	if err == nil && !s.DryRun {
		s.printBare()
		s.print("# Run this on %s before %s, while marsd runs there:\n",
			args[0], s.env.Now().Add(o.Valid).Format("2006-01-02 15:04:05 MST"))
		s.print("%s\n", ops.JoinCommand(s.Session, token))
	}
	return err
}

func setKey(_ context.Context, j *job, key setting.Pair[string]) error {
	if key.Value == "none" {
		return ops.RevokeKey(j.Session, key.Name)
	}
	return ops.SetKey(j.Session, key.Name, key.Value)
}

func setBackup(_ context.Context, j *job, stored setting.Pair[[]string]) error {
	return ops.SetBackupNode(j.Session, stored.Name, stored.Value)
}

func setAdmission(_ context.Context, j *job, token bool) error {
	return ops.RequireToken(j.Session, token)
}
