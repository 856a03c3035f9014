package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/redact"
	"mars/internal/sys/lists"
)

// resMode tells whether a command takes a RES word.
type resMode int

const (
	noRes  resMode = iota
	oneRes         // required
	optRes         // optional, default all
)

// verb declares one command: its arguments, help, options and action. The parser, the help, the completion and the
// manual all read this declaration, so they cannot disagree.
type verb struct {
	name, args string
	aliases    []string // further names, which are hidden
	aliasOf    string   // set by withAliases
	suggestFor string   // the names that products such as ZFS, LVM and DRBD have for it
	forms      []form
	setting    *setting.Row // set by setVerb and getVerb

	help           string // one line
	about, example string
	topic          func() string // replaces the help
	bare           string        // if it prints no document with --json, the sentence that says so
	whySingle      string        // hint after a list of resources
	undo           string        // the command that deletes the name that this one creates

	options     optionList // all that the action reads, beside the global ones
	noWordsWith optionList // with one of these, min does not apply
	noResWith   optionList // one of these replaces RES
	res         resMode
	min, max    int // number of words after RES
	offers      resOffer
	complete    completion // of the words after RES

	hidden      bool // the completion does not offer it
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
	openers     bool // the host need not be a member if it has the device open
	ends        bool // removes a membership or resource; succeeds if that is already gone
	deletes     bool // with ends: it deletes the resource
	json        bool // has a document or keys of its own with --json
	explains    bool // reports a split brain itself, so no warning is needed

	check func(s *session, args []string) error // runs before the tree is opened
	all   func(s *control.Session) []string     // the resources that "all" means, if it returns any
	run   func(ctx context.Context, s *session, args []string) error
	each  func(ctx context.Context, j *job) error
}

// form is a word after a command that chooses what it does.
type form struct {
	word, suggestFor string
	options          optionList // those of the command that only some forms take
}

// changes reports whether the command can change something. Such a command must not stop half way.
func (v *verb) changes() bool { return !v.readOnly && !v.noTree }

// access returns what the command needs of the tree and of its resource.
func (v *verb) access() rules.Access {
	return rules.Access{
		ReadOnly: v.readOnly, NoCluster: v.noCluster, Joining: v.joining, Mounted: v.mounted, Placed: v.placed,
		NewResource: v.newResource, AnyResource: v.anyResource, Guests: v.guests, DisklessClients: v.openers, Ends: v.ends, Deletes: v.deletes,
	}
}

// group is a group of commands with its heading in the help.
type group struct {
	title string
	verbs []verb
}

// commandTable holds the result of groups. It is filled at its first use, because actions such as help refer to it.
var commandTable struct {
	once   sync.Once
	groups []group
}

// groups returns all commands. Callers must not change them.
func groups() []group {
	commandTable.once.Do(func() { commandTable.groups = lists.Map(declaredGroups(), group.withAliases) })
	return commandTable.groups
}

// withAliases returns the group with a hidden command for each alias.
func (g group) withAliases() group {
	var all []verb
	for _, v := range g.verbs {
		all = append(all, v)
		for _, name := range v.aliases {
			alias := v
			alias.name = name
			alias.aliasOf = v.name
			alias.help = "= " + v.name
			alias.hidden = true
			alias.aliases = nil
			alias.suggestFor = ""
			alias.topic = nil
			all = append(all, alias)
		}
	}
	return group{g.title, all}
}

func declaredGroups() []group {
	return []group{
		{"Cluster", slices.Concat(setupVerbs(), clusterVerbs(), admissionVerbs(), secretVerbs(), mergeVerbs(), voterVerbs(), desiredVerbs(),
			notifyVerbs())},
		{"Resources", slices.Concat(resourceVerbs(), volumeVerbs(), poolVerbs(), cloneVerbs(), guestVerbs())},
		{"Switches", switchVerbs()},
		{"Failover and high availability", slices.Concat(failoverVerbs(), nodeVerbs(), roleVerbs(), autoFailoverVerbs(),
			remoteVerbs(), clientVerbs())},
		{"Consistency", slices.Concat(dataVerbs(), verifyVerbs(), consistentVerbs(), diskErrorVerbs())},
		{"Snapshots", snapshotVerbs()},
		{"Point-in-time recovery", pitrVerbs()},
		{"Backup and restore", append(archiveVerbs(), policyVerbs()...)},
		{"Waiting", waitVerbs()},
		{"Logs and housekeeping", maintenanceVerbs()},
		{"Services", append(serviceVerbs(), systemdVerbs()...)},
		{"Parameters", slices.Concat(paramVerbs(), trafficVerbs(), fuseVerbs(), defaultExportVerbs(), linkVerbs())},
		{"Views", slices.Concat(statusVerbs(), listVerbs(), topVerbs(), historyVerbs(), eventsVerbs(), reportVerbs(),
			viewVerbs(), explainVerbs(), checkVerbs(), treeVerbs(), originalVerbs())},
		{"Tools", append(supportVerbs(), toolVerbs()...)},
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

func allVerbs() (all []*verb) {
	for _, g := range groups() {
		for i := range g.verbs {
			all = append(all, &g.verbs[i])
		}
	}
	return all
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
		err = result.finish(newJSONHead(redact.Tokens(commandOf(n, args)), env), err)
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
		w.write("ERROR: " + messageOf(e) + "\n")
		if hint := refusal.Hint(e); hint != "" {
			w.write("   HINT: " + hint + "\n")
		}
	}
}

// execute parses a normalised command line and runs its command. result is nil without --json.
func execute(ctx context.Context, n normalised, result *jsonOutput, out, errOut *lineWriter, env Env) error {
	repeated, err := n.checkRepeated()
	if err != nil {
		return err
	}
	values, err := parseOptions(n)
	if err != nil {
		return err
	}
	v, err := verbOf(n)
	if err != nil {
		return err
	}
	warnings, err := v.keepDeclared(values, n.words)
	if err != nil {
		return err
	}
	if err := v.resolveSecrets(values, env.Getenv); err != nil {
		return err
	}
	opt := newOptions(values)
	opt.afterDashes = n.afterDashes
	if err := opt.readConsent(env.Getenv); err != nil {
		return err
	}
	s := newSession(v.name, env, opt, out, errOut)
	s.Record = newRecord(v, n, env)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if env.Person && result == nil {
		s.Prompt = func(question string) bool { return s.ask(ctx, question) }
	}
	s.Script = s.Prompt == nil
	if !v.changes() {
		out.stopOnError(stop)
	}
	if result != nil {
		result.capture(s, v)
	}
	for _, text := range append(repeated, warnings...) {
		s.Warn("%s", text)
	}
	err = s.start(ctx, v, n.words)
	if s.Tree != nil && s.Tree.Err() != nil {
		err = refusal.Named(s.Tree.Err(), v.name, "", s.Node) // links that could not be read have counted as missing
	}
	s.EndRecord(err)
	addHint(err, v, n.words)
	if result != nil {
		err = result.finish(s.jsonHead(), err)
	}
	return out.checkOutput(v, err)
}

// verbOf returns the command of a command line.
func verbOf(n normalised) (*verb, error) {
	switch v := findVerb(n.command); {
	case v != nil:
		return v, nil
	case n.command == "":
		return nil, &refusal.UsageError{Reason: "no command given", Hint: "marsadm help lists the commands"}
	case isMacroCommand(n.command):
		return macroVerb(n.command), nil
	}
	return nil, unknownCommand(n.command, n.words)
}

// cutResource separates the word that names the resources from the other words of a command.
func (s *session) cutResource(v *verb, args []string) (res string, rest []string, err error) {
	switch {
	case v.res == noRes:
		return "", args, nil
	case len(args) > 0 && args[0] == "":
		return "", nil, refusal.Usage("%s: the resource name is empty", s.Command)
	case len(args) > 0:
		return args[0], args[1:], nil
	case v.noResWith.firstGiven(s) != nil:
		return "", args, nil
	case v.res == oneRes:
		return "", nil, &refusal.UsageError{Reason: fmt.Sprintf("%s needs a resource: marsadm %s %s",
			s.Command, s.Command, v.args), Hint: "a name, a comma list, or all"}
	}
	return "all", args, nil
}

// checkWords refuses wrong words of a command. args are all of them, and rest those after the resource.
func (s *session) checkWords(v *verb, args, rest []string) error {
	if v.check != nil {
		if err := v.check(s, args); err != nil {
			return err
		}
	}
	switch {
	case len(rest) < v.min && v.noWordsWith.firstGiven(s) == nil:
		return refusal.Usage("%s: too few words", s.Command)
	case v.max >= 0 && len(rest) > v.max && v.hasSecret():
		return refusal.Usage("%s: surplus word, which is not shown because it can be a part of a secret", s.Command)
	case v.max >= 0 && len(rest) > v.max:
		return refusal.Usage("%s: surplus word %q", s.Command, rest[v.max])
	}
	return nil
}

// start checks the words of a command before it reads the tree, and runs the command.
func (s *session) start(ctx context.Context, v *verb, args []string) error {
	res, rest, err := s.cutResource(v, args)
	if err != nil {
		return err
	}
	if err := s.checkWords(v, args, rest); err != nil {
		return err
	}
	if v.changes() {
		s.followInterval, s.opt.watch = s.opt.watch, 0
	}
	if v.noTree {
		s.Host = "" // the command is about no host
		return s.named(s.withEffects(v, func() error { return v.run(ctx, s, rest) }))
	}
	if (v.single || v.newResource) && res == "all" {
		return v.refuseSeveral()
	}
	res, err = s.cutVolume(v, res)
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
		action := func() error { return v.run(ctx, s, rest) }
		if v.changes() {
			return s.named(s.recorded(v, func() error { return s.operate(ctx, action) }))
		}
		return s.named(s.recorded(v, action))
	}
	list, err := s.resources(ctx, v, res)
	if err != nil {
		return err
	}
	if s.result != nil {
		s.result.several = v.readOnly && v.json && (res == "all" || len(input.List(res)) > 1)
	}
	s.ofAll = res == "all"
	return s.each(ctx, v, list, rest)
}
