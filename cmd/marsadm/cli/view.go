package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

var (
	optMacro     = textOption(option{name: "macro", value: "TEXT", help: "evaluate this text of the macro language"})
	optThreshold = newOption(status.DefaultThreshold, parseSize, option{name: "threshold", value: "SIZE", repeated: replaces,
		complete: offer("4096", "1M", "10M"), help: "give no hint about amounts below this size (10M)"})
	optStuck = spanOption(defaults.Stuck, time.Second, option{name: "stuck-seconds", value: "SECONDS", repeated: replaces,
		complete: offer("3600"), help: "report work as stuck after this long without progress (3600)"})

	viewOptions = uses(optWatch, optMacro, optThreshold, optStuck, optKeepBackups.withHelp("a variable for macros (168)"), limitOptions)
)

func viewVerbs() []verb {
	return []verb{{
		name: "view", args: "[RES]", aliases: []string{"show-info", "mars-info"},
		help:    "show the status of resources",
		about:   "Shows the status of one, several or all resources. help view lists the names of all views.",
		example: "marsadm view all",
		topic:   viewHelp,
		options: viewOptions,
		res:     optRes, readOnly: true, anyResource: true, max: -1, json: true, run: viewVerb("default"),
	}, {
		name: "view-NAME", args: "[RES] [ARGS]",
		help:    "print one value or line; marsadm help view lists the names and options",
		example: "marsadm view-role r0",
		hidden:  true, readOnly: true, max: -1,
		run: func(context.Context, *session, []string) error {
			return refusal.Usage("view-NAME stands for many commands: marsadm help view")
		},
	}, {
		name: "role", args: "RES [HOST]", aliases: []string{"state"},
		help:     "print the actual and the designated role of this host",
		about:    "Prints \"I am actually primary\" or secondary, and the designated primary if that differs.",
		example:  "marsadm role r0",
		complete: hostNames,
		res:      oneRes, max: 1, readOnly: true, anyResource: true, each: roleVerb,
	}, {
		name:   "dump-macros",
		help:   "print the texts of the compiled-in views, to be copied to NAME.tpl files",
		bare:   staysText,
		hidden: true, noTree: true, run: dumpMacros(false),
	}, {
		name:   "dump-all-macros",
		help:   "print the texts of the compiled-in views, and the names of all primitives",
		bare:   staysText,
		hidden: true, noTree: true, run: dumpMacros(true),
	}}
}

// macroName returns the NAME of a command view-NAME, or of the original's other spellings.
func macroName(command string) (string, bool) {
	for _, prefix := range []string{"view-", "prettyprint-", "pretty-"} {
		if name, ok := strings.CutPrefix(command, prefix); ok && name != "" {
			return name, true
		}
	}
	return "", false
}

func isMacroCommand(command string) bool { _, ok := macroName(command); return ok }

// macroVerb returns the verb for a command view-NAME.
func macroVerb(command string) *verb {
	name, _ := macroName(command)
	return &verb{name: command, args: "[RES] [ARGS]", res: noRes, max: -1, readOnly: true, anyResource: true,
		options: viewOptions, json: true, run: viewVerb(name)}
}

// viewVerb returns the function that evaluates a macro for no resource, for one, or for a list.
func viewVerb(name string) func(context.Context, *session, []string) error {
	return func(ctx context.Context, s *session, args []string) error {
		v, err := s.newViewer(name, args)
		if err != nil {
			return err
		}
		if optWatch.of(s) > 0 {
			return s.watch(ctx, optWatch.of(s), v.once)
		}
		return v.once(ctx)
	}
}

// viewer shows a view, once or periodically.
type viewer struct {
	s       *session
	name    string
	lib     *macro.Library
	program *macro.Program // of --macro or wait-CONDITION; it replaces the macro called name
	res     string         // RES word, or empty
	args    []string
	buf     strings.Builder
}

func (s *session) newViewer(name string, args []string) (*viewer, error) {
	lib, err := macro.NewLibrary(macroDirs(s.env.Getenv)...)
	if err != nil {
		return nil, err
	}
	lib.Notice = func(line string) { s.Warn("%s", line) }
	v := &viewer{s: s, name: name, lib: lib}
	if optMacro.of(s) != "" {
		if v.program, err = macro.ParseFile("--macro", optMacro.of(s)); err != nil {
			return nil, refusal.Usage("%v", err)
		}
	} else if cond, ok := strings.CutPrefix(name, "wait-"); ok && !lib.Knows(name) {
		if _, err := rules.ParseCondition(cond); err != nil {
			return nil, err
		}
		if v.program, err = macro.ParseFile("view-"+name, "%"+name+"{}"); err != nil {
			return nil, err
		}
	} else if !lib.Knows(name) {
		return nil, unknownMacro(name)
	}
	switch {
	case len(args) > 0 && args[0] == "":
		return nil, refusal.Usage("%s: the resource name is empty", s.Command)
	case len(args) > 0:
		v.res, v.args = args[0], args[1:]
		if err := s.checkHostArg(lib, name, v.args); err != nil && v.program == nil {
			return nil, err
		}
	case name == "default" && v.program == nil:
		v.res = "all"
	}
	return v, nil
}

// checkHostArg refuses a host that does not exist. For such a host views would print that nothing is left to do.
func (s *session) checkHostArg(lib *macro.Library, name string, args []string) error {
	if len(args) == 0 || !lib.PerHost(name) {
		return nil
	}
	if hosts := status.Hosts(s.Tree); !slices.Contains(hosts, args[0]) {
		return refusal.New("hosts of this cluster: "+rules.Words(hosts), "%q: no such host in the cluster", args[0])
	}
	return nil
}

// macroDirs returns the directories with macros of the administrator, in the order of precedence. The original also searches the current
// directory, even as root.
func macroDirs(getenv func(string) string) []string {
	if path := getenv("MARS_PATH"); path != "" {
		return filepath.SplitList(path)
	}
	var dirs []string
	if home := getenv("HOME"); home != "" {
		dirs = append(dirs, filepath.Join(home, ".marsadm"))
	}
	etc := cmp.Or(getenv("ETC_MARSADM"), "/etc/marsadm")
	return append(dirs, etc, "/usr/lib/marsadm", "/usr/local/lib/marsadm")
}

// once shows the view of the present tree.
func (v *viewer) once(ctx context.Context) error {
	v.buf.Reset()
	render := v.render
	if v.s.opt.json {
		render = v.renderJSON
	}
	err := render(ctx)
	text := v.buf.String()
	if v.program == nil && len(v.lib.Files()) == 0 { // macros of an administrator may print control characters on purpose
		text = v.s.out.escaped(text)
	}
	if v.s.colour() && !v.s.opt.json {
		text = colourise(text)
	}
	if text != "" {
		v.s.out.writeRaw(text)
	}
	return err
}

// list returns the resources that the RES word means.
func (v *viewer) list(ctx context.Context) ([]string, error) {
	if v.res == "" {
		return nil, nil
	}
	waits := v.program != nil && strings.HasPrefix(v.name, "wait-") // the condition never holds on a guest
	list, err := v.s.resources(ctx, &verb{name: v.s.Command, anyResource: !waits}, v.res)
	if !v.surveys(list) {
		inParallel(len(list), func(i int) { v.s.recheckSplit(list[i]) })
	}
	return list, err
}

// surveys reports whether the resources are evaluated in parallel. Other views than the compiled-in default can write or wait.
func (v *viewer) surveys(list []string) bool {
	return len(list) > 1 && v.name == "default" && v.program == nil && len(v.lib.Files()) == 0 && !v.s.opt.json
}

// showEach shows the view of each resource below its heading.
func (v *viewer) showEach(ctx context.Context, list []string) (failed refusal.List) {
	type section struct {
		heading, text string
		err           error
	}
	look := func(c *macro.Context) section {
		heading := c.ResourceHeading()
		text, err := v.evaluate(ctx, c)
		return section{heading, text, err}
	}
	var sections []section
	if v.surveys(list) {
		sections = survey(v.s, v.context(""), list, look)
	} else {
		sections = lists.Map(list, func(r string) section { return look(v.context(r)) })
	}
	for i, x := range sections {
		v.buf.WriteString(x.heading)
		v.print(x.text)
		if x.err != nil {
			failed = append(failed, refusal.Named(x.err, v.s.Command, list[i], v.s.Host))
		}
	}
	return failed
}

// render writes the view to the buffer.
func (v *viewer) render(ctx context.Context) error {
	if v.name == "default" && v.program == nil {
		v.warnNode()
	}
	list, err := v.list(ctx)
	switch {
	case err != nil:
		return err
	case v.res == "":
		return v.show(ctx, "")
	case v.res != "all" && len(list) == 1:
		return v.show(ctx, list[0])
	}
	if err := v.showOptional(ctx, "-header"); err != nil {
		return err
	}
	failed := v.showEach(ctx, list)
	if err := errors.Join(v.showOptional(ctx, "-global"), v.showOptional(ctx, "-footer")); err != nil {
		failed = append(failed, err)
	}
	if len(failed) > 0 {
		return failed
	}
	return nil
}

// showOptional shows the macro NAME-SUFFIX, which belongs before or after a list, if it exists.
func (v *viewer) showOptional(ctx context.Context, suffix string) error {
	if v.program != nil || !v.lib.Knows(v.name+suffix) {
		return nil
	}
	text, err := v.context("").EvalContext(ctx, v.name+suffix)
	v.print(text)
	return err
}

// show shows the view of a resource.
func (v *viewer) show(ctx context.Context, res string) error {
	text, err := v.evaluate(ctx, v.context(res))
	v.print(text)
	return err
}

func (v *viewer) evaluate(ctx context.Context, c *macro.Context) (string, error) {
	if v.program != nil {
		return c.Run(ctx, v.program, v.args...)
	}
	return c.EvalContext(ctx, v.name, v.args...)
}

// print adds text to the output, with a newline at its end. Empty text adds nothing.
func (v *viewer) print(text string) {
	if text != "" {
		v.buf.WriteString(strings.TrimSuffix(text, "\n") + "\n")
	}
}

// warnNode warns of a stopped marsd, broken links and decommissioned peers.
func (v *viewer) warnNode() {
	s := v.s
	node := s.context("").NodeReport()
	switch fault := s.Status().TreeFault(s.Node); {
	case !node.Running:
		s.Warn("marsd is not running on %s", s.Node)
	case fault != "":
		s.Warn("%s cannot write its tree: %s; the state shown is out of date", s.Node, fault)
	case node.NewsAge != nil && *node.NewsAge > status.FreshAge.Seconds():
		s.Warn("no sign of life from marsd on %s for %s: it does not run, or hangs; the state shown is that old",
			s.Node, wording.HumanSeconds(*node.NewsAge))
	}
	for _, b := range node.Broken {
		s.Warn("broken link is ignored: %s; set it again", b.Error)
	}
	for at, e := range schema.Address.Row.In(s.Tree.Dir(schema.AddressDir.Path)) {
		host := at.Host
		heard := schema.Time.Of(host).Exists(s.Tree)
		_, left := s.Tree.Entry(schema.OldDeleted.Of(host).Path) // it has left by leave-cluster
		if e.IsDeleted() && heard && !left {
			s.err.write(fmt.Sprintf("HINT: Peer '%s' looks like decommissioned (or we are in split-cluster).\n", host))
		}
	}
}

// context returns the Context in which macros are evaluated.
func (v *viewer) context(res string) *macro.Context {
	s := v.s
	c := s.withLimits(res)
	c.Threshold, c.Stuck = optThreshold.of(s), optStuck.of(s)
	c.Lib, c.Root = v.lib, s.Tree.Root()
	c.Vars = s.macroVars()
	c.StatusText = func(res, pattern string) string {
		return readMatching(filepath.Join(s.Tree.Root(), symlinktree.Resource(res).Dir(), pattern))
	}
	refresh := func() {
		if _, err := s.Tree.Rescan(); err != nil {
			s.Detail("look at the tree: %v", err)
		}
		now := s.Status()
		c.Tree = now.Tree
		c.Now = now.Now
		c.Real = now.Real
		c.Logs = now.Logs
		c.Daemon = now.Daemon
		c.LinkAge = now.LinkAge
		c.LogAge = now.LogAge
		c.InForce()
	}
	c.Sleep = func(ctx context.Context, d time.Duration) error {
		err := wait.Sleep(ctx, d)
		refresh()
		return err
	}
	c.SetLink = func(path, value string) error { return s.setLinkFromView(path, value) }
	c.Wait = func(ctx context.Context, res, cond string, limit time.Duration) error {
		defer refresh()
		ctx, cancel := s.Within(ctx, limit)
		defer cancel()
		return ops.WaitResource(ctx, s.For(res), cond)
	}
	return c
}

// macroVars returns the options that macros can read.
func (s *session) macroVars() map[string]string {
	count := func(n int) string {
		if n == 0 {
			return ""
		}
		return fmt.Sprint(n)
	}
	dry := ""
	if s.DryRun {
		dry = "1"
	}
	return map[string]string{
		"cmd": s.Command, "force": count(s.opt.force), "dry-run": dry, "verbose": count(s.opt.verbose),
		"keep-backup-hours":   fmt.Sprint(int64(optKeepBackups.of(s) / time.Hour)),
		"keep-backup-seconds": fmt.Sprint(int64(optKeepBackups.of(s) / time.Second)),
	}
}

// setLinkFromView is %setlink. It follows the rules of `marsadm set-link`, and opens the tree again, because a view has opened it for
// reading only.
func (s *session) setLinkFromView(path, value string) error {
	w := newSession("set-link", s.env, s.opt, s.out, s.err)
	if err := w.open(&verb{name: "set-link"}); err != nil {
		return err
	}
	links, err := setting.AnyLink.Parse([]string{value, path})
	if err == nil {
		err = setLink(context.Background(), &job{session: w}, links)
	}
	return refusal.Named(err, "set-link", "", s.Host)
}

// maxStatusText limits the text of status files, in bytes.
const maxStatusText = 64 << 10

// readMatching concatenates the regular files that match a pattern.
func readMatching(pattern string) string {
	list, err := filepath.Glob(pattern)
	if err != nil {
		return ""
	}
	var b strings.Builder
	for _, f := range list {
		st, err := os.Lstat(f)
		if err != nil || !st.Mode().IsRegular() || st.Size() > maxStatusText {
			continue
		}
		if data, err := os.ReadFile(f); err == nil && b.Len() < maxStatusText {
			b.Write(data)
		}
	}
	return b.String()
}

// recheckSplit reads the links of a resource again if they show a split brain: they may have been read while marsd changed them.
func (s *session) recheckSplit(res string) {
	if split := status.DetectSplit(s.Tree.Snapshot(), res); !split.Found && !split.Unknown {
		return
	}
	if _, err := s.Tree.Rescan(symlinktree.Resource(res).Dir()); err != nil {
		s.Detail("look again at %s: %v", res, err)
	}
}

func unknownMacro(name string) error {
	e := &refusal.Error{Command: "view-" + name, Reason: "no such view", Hint: "marsadm help view lists them"}
	if near := macro.Nearest(name); near != "" {
		e.Hint = "did you mean view-" + near + "?"
	}
	return e
}

// dumpMacros prints the texts of the complex macros, each after a line with the name of its file.
func dumpMacros(all bool) func(context.Context, *session, []string) error {
	return func(_ context.Context, s *session, _ []string) error {
		for _, m := range macro.All() {
			switch {
			case m.Text != nil:
				s.print("==== %s.tpl\n%s\n", m.Name, strings.TrimSuffix(m.Text.Text(), "\n"))
			case all:
				s.print("==== %s.tpl\n# %s: %s\n%%primitive-%s{%%{1}}\n", m.Name, m.Args, m.Help, m.Name)
			}
		}
		return nil
	}
}

func roleVerb(_ context.Context, j *job) error {
	host := j.Host
	if len(j.args) > 0 {
		host = j.args[0]
	}
	is := schema.IsPrimary.Of(j.Res, host).Get(j.Tree)
	should := schema.Primary.Of(j.Res).Get(j.Tree)
	role := "secondary"
	if is {
		role = "primary"
	}
	text := "I am actually " + role
	if is != (should == host) {
		text += fmt.Sprintf(" and %s should be primary", rules.OrMissing(should))
	}
	j.print("%s\n", text)
	return nil
}
