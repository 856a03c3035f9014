package adm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/status"
	"mars/internal/format/input"
)

// resMode tells whether a command takes a RES word.
type resMode int

const (
	noRes  resMode = iota
	oneRes         // required
	optRes         // optional, default all
)

// verb is one command.
type verb struct {
	name, args, help string
	res              resMode
	min, max         int // number of words after RES

	hidden      bool // not in the short help
	readOnly    bool // never writes
	noTree      bool // does not open the tree
	writesFiles bool // although it has noTree
	noCluster   bool // works without a cluster
	joining     bool // works while a join-cluster is pending
	mounted     bool // the default root must be a mount point
	single      bool // refuses lists of resources
	ofVolume    bool // accepts RES.NAME for a further volume
	unlimited   bool // --timeout does not end it
	newResource bool // the resource need not exist
	anyResource bool // the host need not be a member
	placed      bool // the host need not be a member if the resource has replicas in pools
	guests      bool // the host may be a guest
	ends        bool // ends a membership or resource; succeeds if that has ended before
	deletes     bool // with ends: it ends the resource
	view        bool // shows a macro; accepts --macro, --watch and --json
	json        bool // has a document or keys of its own with --json
	watch       bool // accepts --watch
	explains    bool // reports a split brain itself, so no warning is needed

	run  func(ctx context.Context, s *session, args []string) error
	each func(ctx context.Context, j *job) error
}

// changes reports whether the command can change something. Such a command must not stop half way.
func (v *verb) changes() bool { return !v.readOnly && !v.noTree }

// access returns what the command needs of the tree and of its resource.
func (v *verb) access() rules.Access {
	return rules.Access{
		ReadOnly: v.readOnly, NoCluster: v.noCluster, Joining: v.joining, Mounted: v.mounted, Placed: v.placed,
		NewResource: v.newResource, AnyResource: v.anyResource, Guests: v.guests, Ends: v.ends, Deletes: v.deletes,
	}
}

// group is a group of commands with its heading in the help.
type group struct {
	title string
	verbs []verb
}

func groups() []group {
	return []group{
		{"Cluster", slices.Concat(clusterVerbs(), admissionVerbs(), secretVerbs(), mergeVerbs())},
		{"Resources", slices.Concat(resourceVerbs(), volumeVerbs(), poolVerbs(), cloneVerbs(), guestVerbs())},
		{"Switches", switchVerbs()},
		{"Roles", slices.Concat(failoverVerbs(), roleVerbs(), remoteVerbs(), clientVerbs())},
		{"Consistency and size", slices.Concat(dataVerbs(), verifyVerbs(), consistentVerbs(), diskErrorVerbs())},
		{"Snapshots", snapshotVerbs()},
		{"The past", pastVerbs()},
		{"Backup and restore", archiveVerbs()},
		{"Waiting", waitVerbs()},
		{"Logs and housekeeping", maintenanceVerbs()},
		{"Services", systemdVerbs()},
		{"Parameters and links", slices.Concat(paramVerbs(), trafficVerbs(), fuseVerbs(), defaultExportVerbs(), linkVerbs())},
		{"Views", slices.Concat(statusVerbs(), listVerbs(), topVerbs(), historyVerbs(), viewVerbs(), explainVerbs(), checkVerbs(),
			treeVerbs(), legacyVerbs())},
		{"Tools", toolVerbs()},
	}
}

// ChangingCommands returns the names of the commands that can change something.
func ChangingCommands() (names []string) {
	for _, g := range groups() {
		for _, v := range g.verbs {
			if v.changes() {
				names = append(names, v.name)
			}
		}
	}
	return names
}

func findVerb(name string) *verb {
	for _, g := range groups() {
		for i := range g.verbs {
			if g.verbs[i].name == name {
				return &g.verbs[i]
			}
		}
	}
	return nil
}

// Run runs marsadm with one command line (without the name of the program) and returns the exit code.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer, env Env) int {
	env = env.withDefaults()
	errOut := newLineWriter(stderr).onTerminal(true) // messages are for people, wherever they go
	if isCompletion(args) {
		return runCompletion(ctx, args, stdout, env)
	}
	out := newLineWriter(stdout).onTerminal(env.OutTerminal)
	if env.Terminal {
		errOut.board = &board{w: stderr}
		out.board = errOut.board
	}
	n, err := normalise(args)
	result := newJSONOutput(args, out)
	if err == nil {
		result = newJSONOutput(n.args, out)
		err = execute(ctx, n, result, out, errOut, env)
	}
	if result != nil { // a wrong command line starts no session
		err = result.finish(newJSONHead(commandOf(n, args), env), err)
	}
	var v checkExit
	var exit commandExit
	switch {
	case errors.Is(err, errReaderGone):
		return ExitPipe
	case errors.As(err, &v):
		return int(v)
	case errors.As(err, &exit):
		return int(exit)
	case err != nil && isCheck(n, args) && result != nil:
		report(errOut, err)
		return int(status.Undecided)
	case err != nil && isCheck(n, args):
		return checkFailed(newLineWriter(stdout), err)
	case err != nil:
		report(errOut, err)
	}
	return exitCode(err)
}

// commandOf returns the command of a command line, also of one that could not be parsed.
func commandOf(n normalised, args []string) string {
	for _, word := range args {
		if n.command == "" && (findVerb(word) != nil || isMacroCommand(word)) {
			return word
		}
	}
	return n.command
}

// report prints an error and its hint.
func report(w *lineWriter, err error) {
	for _, e := range refusal.Split(err) {
		w.write("ERROR: " + e.Error() + "\n")
		if hint := refusal.Hint(e); hint != "" {
			w.write("   HINT: " + hint + "\n")
		}
	}
}

// execute parses a normalised command line and runs its command. result is nil without --json.
func execute(ctx context.Context, n normalised, result *jsonOutput, out, errOut *lineWriter, env Env) error {
	root, opt := newRoot(n.command, func(cmd *cobra.Command, opt *options, v *verb, name string, args []string) error {
		s := newSession(name, env, opt, out, errOut)
		ctx, stop := context.WithCancel(cmd.Context())
		defer stop()
		if !v.changes() {
			out.stopOnError(stop)
		}
		if result != nil {
			result.capture(s, v)
		}
		err := s.start(ctx, v, args)
		if s.Tree != nil && s.Tree.Err() != nil {
			err = refusal.Named(s.Tree.Err(), name, "", s.Node) // links that could not be read have counted as missing
		}
		addHint(err, v, args)
		if result != nil {
			err = result.finish(s.jsonHead(), err)
		}
		return out.checkOutput(v, err)
	})
	opt.peerIPs, opt.afterDashes = n.peerIPs, n.afterDashes
	root.SetArgs(n.args)
	return root.ExecuteContext(ctx)
}

// verbsFor returns the commands that the parser has to know for a command word. Only a word that is no command needs all
// of them, for suggestions.
func verbsFor(word string) (all []*verb) {
	for _, g := range groups() {
		for i := range g.verbs {
			if g.verbs[i].name == word {
				return []*verb{&g.verbs[i]}
			}
			all = append(all, &g.verbs[i])
		}
	}
	if isMacroCommand(word) {
		return nil
	}
	return all
}

// newRoot defines the options, and the commands for a command word. run is called for the command in the command line.
func newRoot(
	word string, run func(cmd *cobra.Command, opt *options, v *verb, name string, args []string) error,
) (*cobra.Command, *options) {
	root := &cobra.Command{
		Use:           "marsadm [options] COMMAND [RESOURCE] [ARGS]",
		Args:          cobra.ArbitraryArgs,
		SilenceErrors: true, SilenceUsage: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	opt := bind(root.PersistentFlags())
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return refusal.Usage("%v", err) })
	root.SetHelpCommand(&cobra.Command{Use: "no-help", Hidden: true})
	for _, v := range verbsFor(word) {
		root.AddCommand(&cobra.Command{Use: v.name, Short: v.help, Hidden: v.hidden, Args: cobra.ArbitraryArgs,
			RunE: func(cmd *cobra.Command, args []string) error { return run(cmd, opt, v, v.name, args) }})
	}
	root.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 0:
			return &refusal.UsageError{Reason: "no command given", Hint: "marsadm help lists the commands"}
		case isMacroCommand(args[0]):
			return run(cmd, opt, macroVerb(args[0]), args[0], args[1:])
		}
		return unknownCommand(args[0], args[1:])
	}
	return root, opt
}

// start checks the words of a command before it reads the tree, and runs the command.
func (s *session) start(ctx context.Context, v *verb, args []string) error {
	res, rest := "", args
	if v.res != noRes {
		switch {
		case len(args) > 0:
			res, rest = args[0], args[1:]
			if res == "" {
				return refusal.Usage("%s: the resource name is empty", s.Command)
			}
		case v.res == oneRes:
			return &refusal.UsageError{Reason: fmt.Sprintf("%s needs a resource: marsadm %s %s",
				s.Command, s.Command, v.args), Hint: "a name, a comma list, or all"}
		default:
			res = "all"
		}
	}
	switch {
	case len(rest) < v.min && !(v.newResource && s.opt.pool != (poolOptions{})):
		return refusal.Usage("%s: too few words", s.Command)
	case (s.opt.watch > 0 && !v.watch || s.opt.macro != "") && !v.view:
		return refusal.Usage("%s: --watch and --macro are for views only", s.Command)
	case s.opt.json && v.name == "top":
		return &refusal.UsageError{Reason: "top is for terminals", Hint: "marsadm status --json --watch prints the same for programs"}
	case s.opt.maxLoss != nil && v.name != "failover" && v.name != "version": // the Pacemaker agent checks max_loss with version
		return refusal.Usage("%s: --max-loss is for failover only", s.Command)
	case s.checkOptions(v) != nil:
		return s.checkOptions(v)
	case len(rest) > 0 && v.name == "failover":
		return &refusal.UsageError{Reason: fmt.Sprintf("%s: surplus word %q", s.Command, rest[0]),
			Hint: "several resources are a comma list: " + strings.Join(args, ",")}
	case v.max >= 0 && len(rest) > v.max:
		return refusal.Usage("%s: surplus word %q", s.Command, rest[v.max])
	}
	if v.changes() {
		s.followInterval, s.opt.watch = s.opt.watch, 0
	}
	if v.noTree {
		s.Host = "" // the command is about no host
		return s.named(v.run(ctx, s, rest))
	}
	if (v.single || v.newResource) && res == "all" {
		return s.refuseSeveral()
	}
	res, err := s.cutVolume(v, res)
	if err != nil {
		return err
	}
	if err := s.open(v); err != nil {
		return refusal.Named(err, s.Command, res, s.Node)
	}
	if v.run != nil {
		if !v.unlimited {
			var cancel context.CancelFunc
			ctx, cancel = s.deadline(ctx)
			defer cancel()
		}
		if v.res != noRes {
			rest = args
		}
		return s.named(s.recorded(v, func() error { return v.run(ctx, s, rest) }))
	}
	list, err := s.resources(ctx, v, res)
	if err != nil {
		return err
	}
	if s.result != nil {
		s.result.several = v.readOnly && v.json && (res == "all" || len(input.List(res)) > 1)
	}
	return s.each(ctx, v, list, rest)
}
