package cli

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/ops"
	jobs "mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
)

var (
	optKey = textOption(option{name: "key", value: "FILE", nonEmpty: true, strict: true, complete: files,
		help: "a writer key or restore key, as created by archive key"})
	optCredentials = textOption(option{name: "credentials", value: "FILE", nonEmpty: true, complete: files,
		help: "file with AWS_* variables or profiles for a bucket (the environment)"})
	optNoEncryption = switchOption(option{name: "no-encryption", help: "write to the backup target without encryption"})
	optLock         = newOption(0, input.Span, option{name: "lock", value: "SPAN", strict: true, complete: offer("30d"),
		help: "protect each recovery point in the bucket from deletion for this long"})
	optInterval = newOption(policy.DefaultInterval, input.Span, option{name: "interval", value: "SPAN", complete: offer("10s", "1m"),
		help: "time between two uploads (10s)"})
	optResource = textOption(option{name: "resource", value: "NAME", nonEmpty: true, strict: true,
		help: "the resource, if the backup target has several"})
	optBranch = textOption(option{name: "branch", value: "NAME", nonEmpty: true, strict: true,
		help: "only this branch, or those of this host"})
	optStoredBefore = textOption(option{name: "stored-before", value: "TIME", nonEmpty: true, strict: true,
		help: "ignore uploads after this time, for example after a break-in"})
	optAs = textOption(option{name: "as", value: "RES", strict: true,
		help: "restore to a new resource of this name in the pools"})
	optRead    = switchOption(option{name: "read", help: "check: read all data"})
	optSalvage = switchOption(option{name: "salvage", strict: true, help: "continue despite lost objects or sectors"})
	optMaxAge  = newOption(0, input.Span, option{name: "max-age", value: "SPAN", strict: true, complete: offer("26h", "8d"),
		help: "from now on, warn when the last backup is older; 0: never"})

	optCreate  = switchOption(option{name: "create", help: "accept an empty or different backup target instead of the known one"})
	optShorten = switchOption(option{name: "shorten", help: "accept a shorter retention, --daily or --lock"})

	targetOptions = uses(optKey, optCredentials, optNoEncryption, optFull.withHelp("store all blocks again"), optCreate)
	sourceOptions = uses(optKey, optCredentials, optResource, optBranch, optStoredBefore, optAt, optSalvage)
)

func archiveVerbs() []verb {
	return []verb{{
		name: "backup", args: "RES TARGET", suggestFor: "send backup-create",
		help: "back up the current content to a directory or s3://BUCKET/PREFIX",
		about: "The backup covers all volumes at one point in time, and clients keep running. Later backups from this host " +
			"to the same backup target are incremental. To find the changes, the host keeps a hidden snapshot, which " +
			"set-archive RES TARGET off deletes. A new target needs --key or --no-encryption; for a directory, --yes " +
			"is enough. A bucket also needs --credentials or the AWS_* variables. Backups are kept until you run archive prune TARGET SPAN. If the backup can lack flushed " +
			"writes, the exit code is 5 unless you give --yes. --force implies --full, --create and --yes.",
		example:  "marsadm backup r0 /backup --key writer.key",
		options:  uses(targetOptions, optMaxAge),
		complete: files,
		res:      oneRes, min: 1, max: 1, unlimited: true, json: true, each: backup,
	}, setVerb(setting.Archive, setArchive, verb{
		help: "archive every write to a backup target, with a retention such as 7d",
		about: "This host uploads a full image, and then the new writes after each --interval. Choose a secondary. While " +
			"the backup target is unavailable, the writes queue in the recovery window of this host, so a host without " +
			"retention gets a window of one hour. Named restore points are kept beyond the retention. --force implies " +
			"--full, --create and --shorten. The value off uploads the last writes and stops archiving, but deletes " +
			"nothing in the target. It exits with 5 if the last writes can be missing.",
		example:  "marsadm set-archive r0 s3://backups/mars 7d --daily 90 --key writer.key",
		options:  uses(targetOptions, optDaily, optLock, optInterval, optShorten),
		complete: files,
		json:     true,
	}), {
		name: "restore", args: "TARGET DISK [NAME=DISK ...] | TARGET --as RES|--all", suggestFor: "receive recv recover backup-restore",
		help: "restore from a backup target to disks, or to a new resource",
		about: "A restore to disks needs neither marsd nor a cluster. Without --at it restores the newest recovery point. " +
			"A file that does not exist is created, and a disk with data needs --force. --salvage lists the lost " +
			"ranges, with exit code 6. A time after the end of an archive, or a recovery point that a scrub has " +
			"flagged, needs consent (--yes). After an interruption, repeat the command to resume. --as creates a " +
			"resource in the pools, with this node as its primary. RES has no device until all its replicas have the " +
			"data, and delete-resource cancels the restore. For disaster recovery, --all does the same for each " +
			"resource that the cluster lacks or has never written, and restores its settings. It exits with 5 if it " +
			"leaves data unrestored.",
		example:  "marsadm restore /backup --at 10:42 r0.img",
		options:  uses(sourceOptions, optAs, optAll, optRehearsal, optStartServices, placeOptions),
		complete: files,
		min:      1, max: -1, noTree: true, writesFiles: true, run: restore,
	}, {
		name: "archive", args: "list|check|prune|open TARGET | wait RES | key DIR",
		help: "inspect or prune a backup target, wait for an archive, or create its keys",
		about: "list shows the recovery points. check looks for missing and damaged objects, and with --read it " +
			"reads all data. prune TARGET [SPAN] announces the deletion of expired recovery points, and deletes " +
			"those that it announced a day ago, or at once with --force. SPAN and --daily also expire backups. open " +
			"TARGET [-- COMMAND] provides a device that fetches its blocks on demand; COMMAND gets the same " +
			"environment as with snapshot. wait returns when the archive has all writes up to now. key writes the " +
			"files restore.key and writer.key.",
		example: "marsadm archive list /backup",
		forms:   archiveForms,
		options: uses(sourceOptions, optRead, optDaily.withHelp("prune: keep one backup per day for this many days"),
			optWritable.withHelp("open: make the device writable; the writes are not stored")),
		complete: byPlace(offerForms(archiveForms), files),
		min:      2, max: -1, noTree: true, writesFiles: true, json: true, run: archiveVerb,
	}}
}

// target returns the backup target to write to, as targetOptions describe it.
func (s *session) target(name string) ops.ArchiveTarget {
	return ops.ArchiveTarget{Name: name, KeyFile: optKey.of(s), CredentialsFile: optCredentials.of(s), NoEncryption: optNoEncryption.of(s),
		ArchiveChoices: jobs.ArchiveChoices{Full: optFull.of(s), Create: optCreate.of(s)}}
}

// source returns the backup target to read from, as sourceOptions describe it.
func (s *session) source(name string) ops.RestoreSource {
	return ops.RestoreSource{
		ArchiveTarget: ops.ArchiveTarget{Name: name, KeyFile: optKey.of(s), CredentialsFile: optCredentials.of(s)},
		Resource:      optResource.of(s), Branch: optBranch.of(s), StoredBefore: optStoredBefore.of(s), At: optAt.of(s), Salvage: optSalvage.of(s),
	}
}

func backup(ctx context.Context, j *job) error {
	j.liftTimeout()
	var maxAge *time.Duration
	if optMaxAge.given(j) {
		maxAge = new(optMaxAge.of(j))
	}
	return ops.Backup(ctx, j.Session, j.target(j.args[0]), maxAge)
}

func setArchive(ctx context.Context, j *job, w setting.ArchivePolicy) error {
	if w.Off {
		for _, o := range uses(targetOptions, optDaily, optLock, optInterval, optShorten) {
			if o.given(j) {
				j.Warn("--%s has no effect on set-archive off", o.name)
			}
		}
		return ops.StopArchive(ctx, j.Session, w.Target)
	}
	policy := schema.ArchiveRetention{Keep: w.Keep, Daily: optDaily.of(j), Lock: optLock.of(j)}
	target := j.target(w.Target)
	target.Shorten = optShorten.of(j)
	return ops.StartArchive(ctx, j.Session, target, policy, optInterval.of(j))
}

// onResource opens the tree and runs v on one resource. It serves commands that need the tree only in some of their
// forms.
func (s *session) onResource(ctx context.Context, v verb, res string) error {
	s.Host = s.opt.host
	v.name = s.Command
	v.res = oneRes
	return s.start(ctx, &v, []string{res})
}

func restore(ctx context.Context, s *session, args []string) error {
	src, res := s.source(args[0]), optAs.of(s)
	switch {
	case optAll.of(s):
		return restoreAll(ctx, s, args)
	case optStartServices.of(s):
		return refusal.Usage("restore: --start-services needs --all")
	case (res == "") == (len(args) == 1):
		return refusal.Usage("restore takes either disks, or --as RES, or --all")
	case res == "" && placeOptions.firstGiven(s) != nil:
		return refusal.Usage("restore: --copies, --pool, --on and --spread need --as")
	case res == "" && optRehearsal.of(s):
		return refusal.Usage("restore: --rehearsal needs --as or --all")
	case res != "" && src.Salvage:
		return refusal.Usage("restore: --salvage needs disks, so that you can check them before they become a resource")
	case s.NoWait || s.opt.host != "":
		return refusal.Usage("restore: marsadm writes the data itself, so --no-wait and --host do not apply")
	case res == "":
		return ops.Restore(ctx, s.Session, src, args[1:])
	}
	return s.onResource(ctx, verb{newResource: true, mounted: true, single: true, unlimited: true, each: func(ctx context.Context, j *job) error {
		return j.restoreAs(ctx, src)
	}}, res)
}

// restoreAs creates the resource of the job from a backup target.
func (j *job) restoreAs(ctx context.Context, src ops.RestoreSource) error {
	q := pool.Request{Pool: optPool.of(j), Spread: optSpread.of(j), Nodes: []string{j.Node}, Copies: cmp.Or(optCopies.of(j), 2)}
	if optOn.of(j) != "" {
		q.Nodes = input.List(optOn.of(j))
		q.Copies = cmp.Or(optCopies.of(j), len(q.Nodes))
		if q.Nodes[0] != j.Node {
			return refusal.Usage("restore: --on has to begin with this node, which writes the data")
		}
	}
	src.Drill = optRehearsal.of(j)
	j.liftTimeout()
	return ops.RestoreAs(ctx, j.Session, src, q)
}

// archiveForms has the options of each form of marsadm archive, beside those that name the target.
var archiveForms = []form{
	{word: "check", options: uses(optRead, optBranch, optStoredBefore), suggestFor: "backup-check"},
	{word: "key"},
	{word: "list", options: uses(optStoredBefore), suggestFor: "backup-list"},
	{word: "open", options: uses(optAt, optBranch, optWritable, optStoredBefore, optSalvage)},
	{word: "prune", options: uses(optDaily, optBranch), suggestFor: "prune forget"},
	{word: "wait"},
}

func archiveVerb(ctx context.Context, s *session, args []string) (err error) {
	word := args[0]
	src := s.source(args[1])
	rest := args[2:]
	if !slices.ContainsFunc(archiveForms, func(f form) bool { return f.word == word }) {
		return refusal.Usage("archive: unknown word %q", word)
	}
	policy := schema.ArchiveRetention{Daily: optDaily.of(s)}
	if word == "prune" && len(rest) > 0 {
		if policy.Keep, err = input.Span(rest[0]); err != nil {
			return refusal.Usage("archive prune: %v", err)
		}
		if policy.Keep == 0 {
			return refusal.Usage("archive prune: %q is not a duration such as 30d", rest[0])
		}
		rest = rest[1:]
	}
	switch {
	case word == "open" && len(rest) == s.opt.afterDashes:
		return (&job{s, rest}).openArchive(ctx, src)
	case len(rest) > 0:
		return refusal.Usage("archive %s: surplus word %q", word, rest[0])
	case policy.Daily < 0 || policy.Daily > schema.MaxDaily || (policy.Daily > 0 && policy.Keep == 0):
		return refusal.Usage("archive prune: --daily takes 0 to %d days, and needs a retention such as 30d", schema.MaxDaily)
	case word == "list":
		return s.listArchive(ctx, src)
	case word == "check":
		return ops.CheckArchive(ctx, s.Session, src, optRead.of(s))
	case word == "prune":
		return ops.PruneArchive(ctx, s.Session, src, policy)
	case word == "key":
		return ops.MakeArchiveKey(s.Session, args[1])
	}
	s.liftTimeout()
	return s.onResource(ctx, verb{anyResource: true, unlimited: true, all: ops.Archived, each: call(ops.AwaitArchive)}, args[1])
}

// openedReport is a volume in `archive open --json`.
type openedReport struct {
	Name   string `json:"name"`
	Device string `json:"device"`
	Socket string `json:"nbd_socket"`
	URI    string `json:"uri"`
}

// openArchive runs the command of the job on a recovery point. Without a command it waits for a signal.
func (j *job) openArchive(ctx context.Context, src ops.RestoreSource) (err error) {
	var program string
	if len(j.args) > 0 {
		if program, err = exec.LookPath(j.args[0]); err != nil {
			return refusal.New("", "%v", err)
		}
	}
	src.WithLoss = true
	return src.WithPlace(ctx, j.Session, func(p *archive.Place) error {
		j.err.write(printable(ops.DescribeSource(j.Session, p)) + "\n") // the standard output belongs to the command
		if j.DryRun {
			return nil
		}
		return ops.OpenArchive(ctx, j.Session, p, optWritable.of(j), func(list []ops.OpenedArchive) error {
			volumes := lists.Map(list, func(o ops.OpenedArchive) status.SnapshotVolumeReport {
				return status.SnapshotVolumeReport{Name: o.Volume, Device: o.Device, Socket: o.Socket, URI: "nbd+unix:///?socket=" + (&url.URL{Path: o.Socket}).EscapedPath()}
			})
			j.Reached(p.At.String())
			j.record(func(d *resultDocument) {
				d.Opened = lists.Map(volumes, func(v status.SnapshotVolumeReport) openedReport {
					return openedReport{v.Name, v.Device, v.Socket, v.URI}
				})
			})
			first := volumes[0]
			env := snapshotEnv(status.SnapshotReport{Position: p.At.String(), Device: first.Device, Socket: first.Socket, URI: first.URI, Volumes: volumes[1:]})
			if program == "" {
				j.print("%s\n", strings.Join(lists.Filter(env, func(line string) bool { return !strings.HasSuffix(line, "=") }), "\n"))
				if j.result != nil { // a script needs the devices while they exist
					if err := j.result.finish(j.jsonHead(), nil); err != nil {
						return err
					}
				}
				j.err.write("Unmount the devices, and then press Ctrl-C.\n")
				<-ctx.Done()
				return nil
			}
			code, err := j.runCommand(ctx, program, append(env, "MARS_RESOURCE="+p.Resource())...)
			if code != 0 {
				return commandExit(code)
			}
			return err
		})
	})
}

// archiveDocument is `archive list --json`.
type archiveDocument struct {
	jsonHead
	Resources []ops.ArchiveListing `json:"resources"`
}

func (s *session) listArchive(ctx context.Context, src ops.RestoreSource) error {
	list, err := ops.ListArchive(ctx, s.Session, src)
	if s.opt.json {
		printErr := s.printJSON(s.out.write, archiveDocument{s.jsonHead(), list}) // also the part that was read before an error
		return cmp.Or(err, printErr)
	}
	p := s.newPage(true)
	for i, l := range list {
		if i > 0 {
			p.b.WriteString("\n")
		}
		s.archiveTable(p, l)
	}
	s.out.writeColoured(p.b.String())
	return err
}

// archiveTable writes the recovery points of one resource, by branch.
func (s *session) archiveTable(p *page, l ops.ArchiveListing) {
	fmt.Fprintf(&p.b, "%s: %s in %s\n", printable(l.Resource), size(l.Bytes), printable(l.Directory))
	if len(l.Spans) == 0 {
		p.b.WriteString("no recovery point is complete yet\n")
		return
	}
	for _, v := range l.Spans[len(l.Spans)-1].Volumes {
		fmt.Fprintf(&p.b, "  %s: %s", strings.TrimPrefix(v.Name+"=DISK", "="), size(v.Size))
		if v.BlockSize > ops.DefaultBlockSize {
			fmt.Fprintf(&p.b, ", in blocks of %d bytes", v.BlockSize)
		}
		p.b.WriteString("\n")
	}
	text := func(seconds float64) string {
		return timeline.ExactText(s.local(time.UnixMicro(int64(math.Round(seconds * 1e6)))))
	}
	t := table{page: p, head: []string{"WHAT", "TIME", "POSITION"}}
	branch := ""
	add := func(what string, m ops.PointInTimeReport) {
		t.add(cell{what, ""}, cell{text(m.Time), ""}, cell{m.Position, ""})
	}
	for _, span := range l.Spans {
		if span.Branch != branch {
			t.add(cell{"branch", ""}, cell{span.Branch, ""}, cell{})
		} else if span.Gap != "" && span.Kind != archive.Backup {
			t.add(cell{"gap", yellow}, cell{span.Gap, yellow}, cell{})
		}
		branch = span.Branch
		if span.From == span.To {
			add(string(span.Kind), span.From)
		} else {
			add("from", span.From)
			add("to", span.To)
		}
		if span.Discarded != 0 {
			t.add(cell{"fork", yellow}, cell{text(span.Discarded), yellow}, cell{"then a discarded branch", yellow})
		}
	}
	for _, m := range l.Marks {
		t.add(cell{"mark", ""}, cell{m.Name, ""}, cell{m.Position, ""})
	}
	t.write()
}
