package adm

import (
	"bytes"
	"context"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/cli/macro"
	"mars/cluster/internal/cli/systemd"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// completionVerb prints the completion script for a shell. The script calls marsadm for the words to offer.
func completionVerb(_ context.Context, s *session, args []string) error {
	text, err := CompletionScript(args[0])
	if err != nil {
		return err
	}
	s.out.write(text)
	return nil
}

// CompletionScript returns the script that completes command lines in a shell.
func CompletionScript(shell string) (string, error) {
	root, _ := newRoot("", nil)
	var b bytes.Buffer
	var err error
	switch shell {
	case "bash":
		err = root.GenBashCompletionV2(&b, true)
	case "zsh":
		err = root.GenZshCompletion(&b)
	case "fish":
		err = root.GenFishCompletion(&b, true)
	default:
		return "", refusal.Usage("no completion for %q: bash, zsh or fish", shell)
	}
	return b.String(), err
}

// isCompletion reports whether a completion script has called marsadm.
func isCompletion(args []string) bool {
	return len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd)
}

// runCompletion prints the words that a completion script asks for. Without a tree it offers fewer words, and does not fail.
func runCompletion(ctx context.Context, args []string, out io.Writer, env Env) int {
	list := []string{args[0]}
	for i, w := range args[1:] {
		// Short options get their long name, except the word under the cursor.
		if long, short := shortOptions[strings.TrimPrefix(w, "-")]; short && strings.HasPrefix(w, "-") && i < len(args)-2 {
			w = "--" + long
		}
		list = append(list, w)
	}
	root, opt := newRoot("", nil)
	c := &completer{env: env, opt: opt}
	c.attach(root)
	// Each host has an option --ip-PEER. Its name depends on the tree, and --root in list names that.
	for _, h := range c.peek(list) {
		if root.PersistentFlags().Lookup("ip-"+h) == nil {
			root.PersistentFlags().String("ip-"+h, "", "address of "+h)
		}
	}
	root.SetArgs(list)
	root.SetOut(out)
	root.SetErr(io.Discard)
	if err := root.ExecuteContext(ctx); err != nil {
		return ExitFailed
	}
	return ExitDone
}

// completer finds the words that may stand at a place of the command line.
type completer struct {
	env Env
	opt *options
	s   *session // nil until the tree is needed
}

// peek returns the hosts of the tree that --root in args names.
func (c *completer) peek(args []string) []string {
	opt := &options{}
	for i, w := range args {
		if v, ok := strings.CutPrefix(w, "--root="); ok {
			opt.root = v
		} else if w == "--root" && i+1 < len(args) {
			opt.root = args[i+1]
		}
	}
	other := &completer{env: c.env, opt: opt}
	return other.hosts()
}

// tree opens the tree that the options name. ok is false if that fails.
func (c *completer) tree() (*session, bool) {
	if c.s == nil {
		s := newSession("", c.env, c.opt, newLineWriter(io.Discard), newLineWriter(io.Discard))
		if err := s.open(&verb{readOnly: true}); err != nil {
			return nil, false
		}
		c.s = s
	}
	return c.s, true
}

func (c *completer) hosts() []string {
	s, ok := c.tree()
	if !ok {
		return nil
	}
	return symlinktree.Hosts(s.Tree)
}

// resources returns the resources on which a command can work.
func (c *completer) resources(v *verb) []string {
	s, ok := c.tree()
	if !ok {
		return nil
	}
	var out []string
	for _, r := range rules.Known(s.Tree) {
		member := status.IsMember(s.Tree, r, s.Host)
		if v.name == "join-resource" || v.name == "activate-guest" {
			member = !member
		}
		if member || v.anyResource || s.opt.host != "" {
			out = append(out, r)
		}
	}
	return out
}

// namedMoments returns the names of the marks and snapshots of a resource.
func (c *completer) namedMoments(res string) (names []string) {
	s, ok := c.tree()
	if !ok || symlinktree.ValidName(res) != nil {
		return nil
	}
	for at := range schema.Mark.Row.In(s.Tree.List(symlinktree.Resource(res).Dir())) {
		names = append(names, at.Key)
	}
	for _, snap := range s.For(res).Status().Snapshots(status.Members(s.Tree, res)...) {
		names = append(names, snap.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// templateUnits returns the names that set-systemd-unit accepts first.
func (c *completer) templateUnits() []string {
	dirs := lists.Map(searchPath(c.env), func(d string) string { return filepath.Join(d, "systemd-templates") })
	list, err := systemd.LoadTemplates(dirs)
	out := []string{"DEFAULT"}
	if err == nil {
		for _, t := range list {
			if !strings.ContainsAny(t.Name, "@^") {
				out = append(out, t.Name)
			}
		}
	}
	return out
}

// values returns the words for a place after the resource.
func (c *completer) values(v *verb, place int) ([]string, cobra.ShellCompDirective) {
	files := cobra.ShellCompDirectiveDefault
	words := cobra.ShellCompDirectiveNoFileComp
	flagNames := func(list []flagName) (out []string) {
		for _, f := range list {
			out = append(out, f.name)
		}
		return out
	}
	switch name := v.name; {
	case (name == "create-resource" || name == "join-resource" || name == "set-disk") && place == 0,
		name == "add-volume" && place == 1, hasAnyPrefix(name, "log-dump", "log-verify", "cat"):
		return nil, files
	case name == "list" && place == 0:
		return listWords(), words
	case name == "list":
		return c.resources(&verb{anyResource: true}), words
	case name == "archive" && place == 0:
		return slices.Sorted(maps.Keys(archiveWords)), words
	case slices.Contains(withTarget, name):
		return nil, files
	case name == "wait-resource" && place == 0:
		return conditions(), words
	case place == 0 && (hasAnyPrefix(name, "lowlevel-", "join-cluster", "merge-cluster") ||
		name == "set-connect-pref-list" || name == "role" || name == "state"):
		return c.hosts(), words
	case name == "set-global-nbd-default-export" && place == 0:
		return append(c.resources(v), symlinktree.NoHost), words
	case name == "set-systemd-want" && place == 0:
		return append(c.hosts(), symlinktree.NoHost), words
	case name == "set-systemd-unit":
		return c.templateUnits(), words
	case strings.Contains(name, "digests") && strings.HasPrefix(name, "set-"):
		return flagNames(digestFlags), words
	case strings.Contains(name, "compressions") && strings.HasPrefix(name, "set-"):
		return flagNames(compressionFlags), words
	case strings.HasPrefix(name, "set-emergency-limit") && place == 0:
		return []string{"0", "5", "10", "20", "30", "50"}, words
	case name == "set-verify-interval" && place == 0:
		return []string{"0", "1d", "7d", "30d"}, words
	case name == "completion" && place == 0:
		return []string{"bash", "zsh", "fish"}, words
	case name == "help" && place == 0:
		return append(commandNames(), "view"), words
	case name == "set-link" || name == "get-link" || name == "delete-file":
		return nil, words
	}
	return nil, words
}

func conditions() []string {
	var out []string
	for _, w := range []string{"attach", "fetch", "replay", "sync", "primary", "secondary"} {
		out = append(out, "is-"+w, "is-"+w+"-off", w+"-on", w+"-off")
	}
	return append(out, "is-device", "is-device-off")
}

// commandNames returns the commands that the short help lists.
func commandNames() []string {
	var out []string
	for _, g := range groups() {
		for _, v := range g.verbs {
			if !v.hidden {
				out = append(out, v.name)
			}
		}
	}
	return out
}

// words completes the word after args. begun is the part that has been typed.
func (c *completer) words(v *verb, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	place := len(args)
	if v.res != noRes {
		place--
	}
	if place >= 0 {
		if v.max >= 0 && place >= v.max {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		list, directive := c.values(v, place)
		switch {
		case v.name == "snapshot-delete":
			list = c.snapshots(args[0], args[1:])
		case (v.name == "add-volume" || v.name == "remove-volume") && place == 0:
			list = c.volumes(args[0], "", "")
		case v.name == "join-resource" && place > 0 || v.name == "set-disk":
			if named := matching(c.volumes(args[0], "", "="), begun); len(named) > 0 {
				return named, cobra.ShellCompDirectiveNoSpace
			}
		}
		return matching(list, begun), directive
	}
	if v.newResource && v.name == "create-resource" {
		return nil, cobra.ShellCompDirectiveNoFileComp // a new name
	}
	list := c.resources(v)
	if v.single || v.newResource {
		return matching(list, begun), cobra.ShellCompDirectiveNoFileComp
	}
	// In a comma list only resources are offered that it does not have yet.
	i := strings.LastIndexByte(begun, ',') + 1
	before, last := begun[:i], begun[i:]
	had := strings.Split(before, ",")
	var out []string
	for _, r := range list {
		if !slices.Contains(had, r) {
			out = append(out, before+r)
		}
		if v.ofVolume && before == "" {
			out = append(out, c.volumes(r, r+".", "")...)
		}
	}
	if before == "" && len(list) > 0 {
		out = append(out, "all")
	}
	return matching(out, before+last), cobra.ShellCompDirectiveNoFileComp
}

func matching(list []string, begun string) []string {
	return lists.Filter(list, func(w string) bool { return strings.HasPrefix(w, begun) })
}

// attach adds the completions to all commands and options.
func (c *completer) attach(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if v := findVerb(cmd.Name()); v != nil {
			cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
				return c.words(v, args, begun)
			}
		}
	}
	root.ValidArgsFunction = func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			if !strings.HasPrefix(args[0], "view-") {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return c.words(&verb{res: optRes, max: -1, anyResource: true}, args[1:], begun)
		}
		var out []string
		if strings.HasPrefix(begun, "view-") {
			for _, m := range macro.All() {
				out = append(out, "view-"+m.Name+"\t"+m.Help)
			}
		}
		return matching(out, begun), cobra.ShellCompDirectiveNoFileComp
	}
	root.PersistentFlags().VisitAll(func(f *pflag.Flag) {
		name := f.Name
		complete := func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			switch {
			case (name == "at" || name == "to") && len(args) > 0:
				return matching(append(c.namedMoments(args[0]), moments...), begun), cobra.ShellCompDirectiveNoFileComp
			case name == "host" || name == "node" || name == "on":
				return matching(c.hosts(), begun), cobra.ShellCompDirectiveNoFileComp
			case name == "from-resource":
				return matching(c.resources(&verb{}), begun), cobra.ShellCompDirectiveNoFileComp
			case name == "root" || name == "backup-dir":
				return nil, cobra.ShellCompDirectiveFilterDirs
			case name == "secret":
				return nil, cobra.ShellCompDirectiveDefault
			}
			return matching(findOption(name).samples, begun), cobra.ShellCompDirectiveNoFileComp
		}
		// This fails only for an option that has a completion already.
		_ = root.RegisterFlagCompletionFunc(name, complete)
	})
}
