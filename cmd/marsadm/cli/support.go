package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/redact"
	"mars/internal/storage/eventlog"
	"mars/symlinktree"
)

// bundleLimit is how long support-bundle waits for its parts, unless --timeout is given.
const bundleLimit = time.Minute

func supportVerbs() []verb {
	return []verb{{
		name: "support-bundle", args: "FILE", suggestFor: "sosreport must-gather diagnostics bugreport",
		help: "pack the state of this node and its cluster for a bug report",
		about: "FILE becomes a tar file with gzip, and must not exist. It has the status, the events, the tree with what " +
			"all nodes have published, the settings, the versions and the recent journal of marsd. It has no secret, no " +
			"output of your programs, and no content of a disk or log. It does have names, addresses and paths. The " +
			"command needs neither marsd nor another node. A part that fails, or takes more than a minute or --timeout, " +
			"is left out with a warning.",
		example:  "marsadm support-bundle /tmp/hosta.tar.gz",
		complete: files,
		min:      1, max: 1, noTree: true, writesFiles: true, run: supportBundle,
	}}
}

func supportBundle(ctx context.Context, s *session, args []string) error {
	path := args[0]
	node, err := control.NodeName(s.Env, s.Node)
	if err != nil {
		return err
	}
	if err := symlinktree.ValidName(node); err != nil {
		return refusal.Usage("%v", err)
	}
	if s.opt.host != "" && s.opt.host != node {
		return refusal.Usage("support-bundle works only on this machine, so it takes no --host")
	}
	if err := checkBundlePath(path); err != nil {
		return err
	}
	if s.DryRun {
		s.Plan("would write %s", path)
		return nil
	}
	limit := bundleLimit
	if optTimeout.given(s) && s.Timeout > 0 {
		limit = s.Timeout
	}
	b := collectedBundle{Node: node, Time: s.env.Now(), Files: collectBundle(ctx, s.bundleParts(node), limit)}
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := b.Write(path); err != nil {
		return err
	}
	for _, f := range b.Files {
		if f.Err != nil {
			s.Warn("the bundle lacks %s: %v", f.Name, f.Err)
		}
	}
	s.Done("%s has the support bundle of %s", path, node)
	return nil
}

// checkBundlePath refuses a path before the parts are collected, which can take a minute.
func checkBundlePath(path string) error {
	if path == "" || path == "-" {
		return refusal.Usage("support-bundle needs the name of a new file")
	}
	if _, err := os.Lstat(path); err == nil {
		return refusal.Exists.New("name a new file", "%s exists", path)
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return refusal.New("name a file in a directory that exists", "%v", err)
	}
	return nil
}

func (s *session) bundleParts(node string) []bundlePart {
	root, _ := control.RootDir(s.Env, s.Root)
	events := func(context.Context) (string, error) { return bundleEvents(eventlog.At(s.Env.FS, root, node)) }
	settings := func(context.Context) (string, error) { return bundleSettings(s.Env.SettingsFile()) }
	return []bundlePart{
		{Name: "status.txt", About: "the output of marsadm status --verbose", Collect: s.outputOf("status", "--verbose")},
		{Name: "status.json", About: "the same for programs", Collect: s.outputOf("status", "--json")},
		{Name: "nodes.txt", About: "all nodes, their versions, and whether they are reachable", Collect: s.outputOf("list", "nodes")},
		{Name: "tree.txt", About: "the links, with what each node has published last", Collect: s.publicTree},
		{Name: "events.jsonl", About: "the event log, with the copies from other nodes", Collect: events},
		{Name: "cluster.yaml", About: "the output of marsadm export", Collect: s.outputOf("export")},
		{Name: "marsd.conf", About: "the settings file of this node", Collect: settings},
		{Name: "versions.txt", About: "marsadm, the kernel and the distribution", Collect: bundleVersions},
		{Name: "journal.txt", About: fmt.Sprintf("the last %d messages of marsd", bundleJournalLines), Collect: bundleJournal},
	}
}

// outputOf returns a function that runs another command on this node. That shares no state with s, so it may hang.
func (s *session) outputOf(args ...string) func(context.Context) (string, error) {
	for name, value := range map[string]string{"root": s.opt.root, "node": s.opt.node, "secret": s.opt.secret} {
		if value != "" {
			args = append(args, "--"+name+"="+value)
		}
	}
	return func(ctx context.Context) (string, error) {
		var out, complaints strings.Builder
		if Run(ctx, args, &out, &complaints, Env{Env: s.env.Env}) != ExitDone {
			firstLine, _, _ := strings.Cut(cmp.Or(complaints.String(), "the command has failed"), "\n")
			return "", errors.New(strings.TrimPrefix(firstLine, "ERROR: "))
		}
		return out.String(), nil
	}
}

// publicTree returns what marsadm tree --verbose prints, without the values that could be secret.
func (s *session) publicTree(context.Context) (string, error) {
	opt := *s.opt
	opt.verbose = 1
	reader := newSession("tree", s.env, &opt, newLineWriter(io.Discard), newLineWriter(io.Discard))
	if err := reader.Open(rules.Access{ReadOnly: true, NoCluster: true, Joining: true}); err != nil {
		return "", err
	}
	b := reader.describeLinks(allDirs(reader.Tree.Snapshot(), ""))
	for i, l := range b.links {
		if !l.Deleted && !bundleShowsValue(l.Path) {
			b.links[i] = treeLink{Path: l.Path, Value: redact.Mark, Age: l.Age, Writer: l.Writer, Pending: l.Pending}
		}
	}
	return b.text(reader.Tree.Root()), reader.Tree.Err()
}
