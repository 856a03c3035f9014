package cli

import (
	"context"
	"io"
	"os"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/refusal"
	"mars/internal/format/wording"
)

var optAll = switchOption(option{name: "all", strict: true,
	help: "restore all resources of the backup target, with their settings"})

var optRehearsal = switchOption(option{name: "rehearsal", strict: true,
	help: "restore as a DR drill: a later --all ignores the archives of this test"})

var optWait = switchOption(option{name: "wait", strict: true, help: "wait until the cluster has reached the desired state"})

func desiredVerbs() []verb {
	return []verb{{
		name: "apply", args: "FILE|-", suggestFor: "import diff",
		help: "bring the cluster to the desired state that cluster.yaml describes",
		about: "It validates all of FILE first, and then creates and enlarges resources and changes settings. --dry-run " +
			"shows the differences. A setting that neither the resource nor the defaults have stays as it is. The " +
			"command deletes nothing, and shortens a retention or an archive only with --force. A new resource that may " +
			"have data in a backup target or on an unreachable node needs consent (--yes), and so does the removal of a " +
			"mount below units. Repeat the command to complete what is left. It lists the settings that are not " +
			"satisfied yet, which affect the exit code only with --wait.",
		example: "marsadm apply cluster.yaml",
		options: uses(optWait), complete: files,
		min: 1, max: 1, mounted: true, unlimited: true, run: apply,
	}, {
		name: "validate", args: "FILE|-", suggestFor: "lint check-config",
		help: "check cluster.yaml without a node, for example in a pipeline",
		about: "It finds unknown keys, bad values and contradictions, names the line of each, and then fails. " +
			"It warns of a key that is right only if the cluster has another one already. It cannot know the nodes, " +
			"pools and backup targets of a cluster: apply --dry-run checks those, too.",
		example:  "marsadm validate cluster.yaml",
		complete: files,
		min:      1, max: 1, noTree: true, run: validate,
	}, {
		name:     "export",
		help:     "print the desired state as cluster.yaml: voters, defaults and resources",
		example:  "marsadm export",
		readOnly: true, run: export,
	}}
}

// fileError has the errors of apply. Several mistakes in a file have the exit code of one.
type fileError struct{ error }

func (e fileError) Unwrap() error { return e.error }

// readClusterFile reads cluster.yaml from a path, or from the standard input.
func readClusterFile(ctx context.Context, s *session, path string) ([]byte, error) {
	from := s.env.Stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, refusal.NotFound.New("marsadm export prints such a file", "%v", err)
		}
		defer f.Close()
		from = f
		s.InputFile = path
	}
	var file []byte
	read := make(chan error, 1)
	go func() { // a signal does not interrupt a read from a terminal
		var err error
		file, err = io.ReadAll(io.LimitReader(from, desired.MaxSize+1))
		read <- err
	}()
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case err := <-read:
		return file, err
	}
}

func validate(ctx context.Context, s *session, args []string) error {
	text, err := readClusterFile(ctx, s, args[0])
	if err != nil {
		return err
	}
	file, err := desired.Parse(text)
	if err != nil {
		return fileError{err}
	}
	doubts, err := rules.ValidateDesired(file)
	for _, doubt := range doubts {
		s.Warn("%v (in a new cluster this would fail)", doubt)
	}
	if err != nil {
		return fileError{err}
	}
	s.print("the file is valid, and has %s\n", wording.Count(len(file.Resources), "resource", "resources"))
	return nil
}

func apply(ctx context.Context, s *session, args []string) error {
	file, err := readClusterFile(ctx, s, args[0])
	if err != nil {
		return err
	}
	if err := s.recordDifferences(ops.Apply(ctx, s.Session, file)); err != nil {
		return fileError{err}
	}
	return awaitPolicies(ctx, s, file)
}

// awaitPolicies carries out --wait, and records the settings that are not satisfied for --json.
func awaitPolicies(ctx context.Context, s *session, file []byte) error {
	waiting := *s.Session
	waiting.NoWait = !optWait.of(s)
	if s.DryRun || (waiting.NoWait && !s.opt.json) {
		return nil
	}
	ctx, cancel := s.deadline(ctx)
	defer cancel()
	unmet, err := ops.AwaitPolicies(ctx, &waiting, file)
	s.record(func(d *resultDocument) { d.UnmetWishes = unmet })
	return err
}

func export(_ context.Context, s *session, _ []string) error {
	file, err := ops.ExportDesired(s.Session)
	if err == nil {
		s.print("%s", file)
	}
	return err
}

func restoreAll(ctx context.Context, s *session, args []string) error {
	if o := uses(optAs, optBranch, optSalvage, placeOptions).firstGiven(s); o != nil {
		return refusal.Usage("restore: --%s is for one resource, and does not go with --all", o.name)
	}
	s.Host = s.opt.host
	s.liftTimeout()
	source := ops.RestoreSource{Name: args[0], KeyFile: optKey.of(s), CredentialsFile: optCredentials.of(s),
		Resource: optResource.of(s), At: optAt.of(s), StoredBefore: optStoredBefore.of(s), Drill: optRehearsal.of(s)}
	v := verb{max: 1, mounted: true, unlimited: true, run: func(ctx context.Context, s *session, _ []string) error {
		return s.recordDifferences(ops.RestoreAll(ctx, s.Session, source, optStartServices.of(s)))
	}}
	v.name = s.Command
	return s.start(ctx, &v, args)
}

// differenceReport is a rules.Difference in a resultDocument.
type differenceReport struct {
	Resource string `json:"resource"`
	Key      string `json:"key"`
	From     string `json:"from"`
	To       string `json:"to"`
	Failed   bool   `json:"failed"`
}

func (s *session) recordDifferences(outcomes []ops.ApplyOutcome, err error) error {
	s.record(func(d *resultDocument) {
		for _, one := range outcomes {
			for _, x := range one.Differences {
				r := d.of(one.Resource)
				d.Differences = append(d.Differences, differenceReport{one.Resource, x.Key, x.From, x.To, one.Failed()})
				r.OK = !one.Failed()
				r.Changed = !one.Failed()
			}
		}
	})
	return s.Named(err)
}
