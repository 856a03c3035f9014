package cli

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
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
	root := &cobra.Command{Use: "marsadm"}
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
	typed := args[1:max(1, len(args)-1)]
	n, err := normalise(typed)
	if err != nil { // the cursor can be at the value of the last option
		n, _ = normalise(typed[:len(typed)-1])
	}
	given, _ := parseOptions(n)
	c := &completer{env: env, opt: newOptions(given)}
	root := c.commands(n.command)
	root.SetArgs(args)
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

	args  []string // the words between the command and the cursor
	place int      // how many of them follow RES
	begun string   // the typed part of the word at the cursor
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

// resOffer tells which resources the completion offers for RES.
type resOffer int

const (
	ownResources   resOffer = iota
	otherResources          // those of which the host is no member
	noResources
)

// resources returns the resources on which a command can work.
func (c *completer) resources(v *verb) []string {
	s, ok := c.tree()
	if !ok {
		return nil
	}
	var out []string
	for _, r := range rules.Known(s.Tree) {
		member := status.IsMember(s.Tree, r, s.Host)
		if v.offers == otherResources {
			member = !member
		}
		if member || v.anyResource || s.opt.host != "" {
			out = append(out, r)
		}
	}
	return out
}

// commandNames returns the commands that are not hidden.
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
			return nil, noFiles
		}
		c.args = args
		c.place = place
		c.begun = begun
		return v.complete.run(c)
	}
	if v.offers == noResources {
		return nil, noFiles // a new name
	}
	list := c.resources(v)
	if v.single || v.newResource {
		return matching(list, begun), noFiles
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
	return matching(out, before+last), noFiles
}

func matching(list []string, begun string) []string {
	return lists.Filter(list, func(w string) bool { return strings.HasPrefix(w, begun) })
}

// commands describes the commands to cobra, which answers the completion scripts. typed is the command, if the line has one.
func (c *completer) commands(typed string) *cobra.Command {
	root := &cobra.Command{Use: "marsadm", Args: cobra.ArbitraryArgs, ValidArgsFunction: viewNames,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true}}
	root.SetHelpCommand(&cobra.Command{Use: "no-help", Hidden: true})
	c.addFlags(root, globalOptions)
	verbs := allVerbs()
	if isMacroCommand(typed) && findVerb(typed) == nil {
		view := macroVerb(typed)
		view.res = optRes
		verbs = []*verb{view}
	}
	for _, v := range verbs {
		cmd := &cobra.Command{Use: v.name, Short: v.help, Hidden: v.hidden, Run: func(*cobra.Command, []string) {}}
		cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			return c.words(v, args, begun)
		}
		root.AddCommand(cmd)
		if v.name == typed {
			c.addFlags(cmd, uses(v.ownOptions(), globalOptions))
		}
	}
	return root
}

// addFlags offers some options for a command. The others are hidden, so that a line with them can be parsed.
func (c *completer) addFlags(cmd *cobra.Command, offered optionList) {
	flags := cmd.PersistentFlags()
	for _, o := range uses(offered, allOptions(), ignoredOptions) {
		names := []string{o.name}
		if o.name == optHostIP.name {
			names = lists.Map(c.hosts(), func(host string) string { return "ip-" + host })
		}
		for _, name := range names {
			if flags.Lookup(name) != nil {
				continue
			}
			if o.value == "" {
				flags.BoolP(name, o.short, false, o.help)
			} else {
				flags.StringP(name, o.short, "", o.help)
				flags.Lookup(name).NoOptDefVal = o.implied
			}
			flags.Lookup(name).Hidden = offered.find(o.name) == nil
			// This fails only for an option that has a completion already.
			_ = cmd.RegisterFlagCompletionFunc(name, func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
				c.args, c.begun = args, begun
				return o.complete.run(c)
			})
		}
	}
}

// viewNames completes a command view-NAME.
func viewNames(_ *cobra.Command, args []string, begun string) (names []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 && strings.HasPrefix(begun, "view-") {
		for _, m := range macro.All() {
			names = append(names, "view-"+m.Name+"\t"+m.Help)
		}
	}
	return matching(names, begun), noFiles
}
