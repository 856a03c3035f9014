package macro

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
)

// Limits of one evaluation: every text ends and uses bounded memory.
const (
	maxSteps  = 500_000  // calls and pieces of text
	maxBytes  = 64 << 20 // of all strings made during the evaluation
	maxString = 4 << 20  // of one string
	maxDepth  = 200      // of macros that call each other
)

// machine evaluates one text.
type machine struct {
	ctx     context.Context
	c       *Context
	vars    *scope
	src     *source       // of the text being evaluated
	stack   []string      // names of the macros that are being evaluated
	steps   int           // the steps that may still follow
	bytes   int           // the bytes that may still be made
	loops   int           // nested loops that run in the current macro
	nesting int           // builtins that are being evaluated
	timeout time.Duration // of %wait
	regexps map[string]*regexp.Regexp
}

// flow is the error by which %next, %last, %return and %abort leave a text. The output so far is kept.
type flow int

const (
	flowNext   flow = iota + 1 // continue with the next round of the loop
	flowLast                   // leave the loop
	flowReturn                 // leave the macro
	flowAbort                  // end the whole evaluation
)

func (f flow) Error() string { return "a loop or macro is left" }

// out collects the output of a text. It counts against maxBytes.
type out struct {
	m *machine
	b strings.Builder
}

func (o *out) add(s string) error {
	if err := o.m.charge(len(s)); err != nil {
		return err
	}
	if o.b.Len()+len(s) > maxString {
		return fmt.Errorf("a text grows beyond %d bytes", maxString)
	}
	o.b.WriteString(s)
	return nil
}

// charge takes n bytes off what the evaluation may still use.
func (m *machine) charge(n int) error {
	m.bytes -= n
	if m.bytes < 0 {
		return fmt.Errorf("more than %d bytes of text were made on the way: the macro does not come to an end", maxBytes)
	}
	return nil
}

func (m *machine) step() error {
	m.steps--
	switch {
	case m.steps < 0:
		return fmt.Errorf("more than %d steps: the macro does not come to an end", maxSteps)
	case m.steps%256 == 0 && m.ctx.Err() != nil:
		return context.Cause(m.ctx)
	}
	return nil
}

func newMachine(ctx context.Context, c *Context) *machine {
	return &machine{ctx: ctx, c: c, vars: &scope{vars: map[string]string{}}, steps: maxSteps, bytes: maxBytes,
		timeout: c.Timeout, regexps: map[string]*regexp.Regexp{}}
}

// Run evaluates a parsed text with arguments, which it sees as %{1}, %{2} and so on.
func (c *Context) Run(ctx context.Context, p *Program, args ...string) (string, error) {
	return c.run(ctx, p, false, args)
}

// RunWith evaluates a parsed text that sees and changes the given variables.
func (c *Context) RunWith(ctx context.Context, p *Program, vars map[string]string) (string, error) {
	m := newMachine(ctx, c)
	if vars != nil {
		m.vars.vars = vars
	}
	o := &out{m: m}
	err := m.call(p, nil, m.vars, o)
	var f flow
	if err != nil && !errors.As(err, &f) {
		return "", err
	}
	return o.b.String(), nil
}

// run is Run. With perHost the first argument replaces the host of the Context.
func (c *Context) run(ctx context.Context, p *Program, perHost bool, args []string) (string, error) {
	m := newMachine(ctx, c)
	if perHost && len(args) > 0 && args[0] != "" {
		m.vars.vars["host"] = args[0]
	}
	o := &out{m: m}
	err := m.call(p, args, nil, o)
	var f flow
	if err != nil && !errors.As(err, &f) {
		return "", err
	}
	return o.b.String(), nil
}

// call evaluates the text of a macro in the scope shared, or in a new one if that is nil.
func (m *machine) call(p *Program, args []string, shared *scope, o *out) error {
	if len(m.stack) >= maxDepth {
		return fmt.Errorf("macros call each other more than %d deep: %s", maxDepth, strings.Join(m.stack[maxDepth-4:], ", "))
	}
	text, err := p.parsed()
	if err != nil {
		return err
	}
	saved := *m
	vars := shared
	if vars == nil {
		vars = &scope{vars: map[string]string{}, up: m.vars}
	}
	old := vars.args
	vars.args = append([]string{p.name}, args...)
	m.vars = vars
	m.src = text.src
	m.loops = 0
	m.stack = append(m.stack, p.name)
	err = m.eval(text.nodes, o)
	vars.args = old
	m.vars = saved.vars
	m.src = saved.src
	m.loops = saved.loops
	m.stack = saved.stack
	if f, ok := errors.AsType[flow](err); ok && f != flowAbort {
		return nil
	}
	return err
}

// eval evaluates a text.
func (m *machine) eval(nodes []node, o *out) error {
	for i := range nodes {
		n := &nodes[i]
		err := m.step()
		switch {
		case err != nil:
		case n.args == nil:
			err = o.add(n.text)
		default:
			err = m.apply(n, o)
		}
		if err != nil {
			return m.locate(n, err)
		}
	}
	return nil
}

// locate adds macro, line and column to an error that has none yet.
func (m *machine) locate(n *node, err error) error {
	var e *Error
	var f flow
	if errors.As(err, &e) || errors.As(err, &f) {
		return err
	}
	src := m.src
	if src == nil {
		src = newSource("?", "", false, false)
	}
	line, col := src.place(n.pos)
	out := &Error{Macro: src.name, Line: line, Col: col, Err: err}
	var w *expectedError
	switch {
	case errors.As(err, &w):
		out.Reason, out.Expected = fmt.Sprintf("%%%s: %s", n.name, w.reason), w.expected
	default:
		out.Reason = fmt.Sprintf("%%%s: %v", n.name, err)
	}
	return out
}

// expectedError is an error that also tells what was expected.
type expectedError struct{ reason, expected string }

func (w *expectedError) Error() string { return w.reason + "; expected " + w.expected }

// apply evaluates one call.
func (m *machine) apply(n *node, o *out) error {
	if b, ok := builtins[n.name]; ok {
		return m.builtin(b, n, o)
	}
	if b, ok := builtins[canonical(n.name)]; ok && canonical(n.name) != "" {
		return m.builtin(b, n, o)
	}
	if cond, ok := strings.CutPrefix(n.name, "wait-"); ok {
		return m.wait(cond, o)
	}
	args, err := m.values(n.args)
	if err != nil {
		return err
	}
	return m.invoke(n.name, args, nil, o)
}

func (m *machine) builtin(b builtin, n *node, o *out) error {
	if len(n.args) < b.min {
		return &expectedError{fmt.Sprintf("%d arguments are too few", len(n.args)), "%" + n.name + b.args}
	}
	m.nesting++
	if m.nesting > 10*maxDepth {
		return fmt.Errorf("more than %d evaluations inside each other", 10*maxDepth)
	}
	defer func() { m.nesting-- }()
	return b.run(m, n, o)
}

// invoke evaluates a macro that is called by name: an administrator's file, a
// compiled-in text, or a primitive.
func (m *machine) invoke(name string, args []string, shared *scope, o *out) error {
	d, err := m.c.Lib.find(name)
	if err != nil {
		return err
	}
	if d.text != nil {
		if d.perHost && len(args) > 0 && args[0] != "" {
			if shared == nil {
				shared = &scope{vars: map[string]string{}, up: m.vars}
			}
			shared.vars["host"] = args[0]
		}
		return m.call(d.text, args, shared, o)
	}
	return o.add(m.observed(d.eval(m.context(), args)))
}

// observed passes a value from outside the text to Context.Observe, and returns it.
func (m *machine) observed(value string) string {
	if m.c.Observe != nil {
		m.c.Observe(value)
	}
	return value
}

// context returns the Context for primitives: variables of the text can replace the resource, the host and some limits.
func (m *machine) context() *Context {
	sub := *m.c
	if v, ok := m.vars.get("res"); ok {
		sub.Res = v
	}
	if v, ok := m.vars.get("host"); ok {
		sub.Host = v
	}
	if sub.Res != m.c.Res {
		sub.InForce()
	}
	if v, ok := m.vars.get("window"); ok {
		sub.Window = parseSeconds(v)
	}
	if v, ok := m.vars.get("threshold"); ok {
		sub.Threshold = Number(v)
	}
	return &sub
}

// parseSeconds returns a number of seconds as a duration.
func parseSeconds(s string) time.Duration {
	f := min(max(0, toNumber(s)), 1e9)
	return time.Duration(f * float64(time.Second))
}

// value evaluates one argument.
func (m *machine) value(a *arg) (string, error) {
	o := &out{m: m}
	if err := m.eval(a.nodes, o); err != nil {
		return "", err
	}
	return o.b.String(), nil
}

func (m *machine) values(args []arg) ([]string, error) {
	list := make([]string, len(args))
	for i := range args {
		var err error
		if list[i], err = m.value(&args[i]); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// arg evaluates argument i of a call; a missing one is empty.
func (m *machine) arg(n *node, i int) (string, error) {
	if i >= len(n.args) {
		return "", nil
	}
	return m.value(&n.args[i])
}

// body evaluates argument i into the output.
func (m *machine) body(n *node, i int, o *out) error {
	if i >= len(n.args) {
		return nil
	}
	return m.eval(n.args[i].nodes, o)
}

// evalText parses and evaluates a text that a macro has computed.
func (m *machine) evalText(text string) (string, error) {
	if err := m.charge(len(text)); err != nil {
		return "", err
	}
	src := newSource(m.src.name+" (evaluated again)", text, false, false)
	p, err := parse(src)
	if err != nil {
		return "", err
	}
	saved := m.src
	m.src = src
	defer func() { m.src = saved }()
	o := &out{m: m}
	if err := m.eval(p.nodes, o); err != nil {
		return "", err
	}
	return o.b.String(), nil
}

// regexp compiles a Perl pattern. Look-around and back-references are errors.
func (m *machine) regexp(pattern, opts string) (re *regexp.Regexp, global bool, err error) {
	flags := ""
	for _, f := range opts {
		switch f {
		case 'g':
			global = true
		case 'i', 'm', 's':
			if !strings.ContainsRune(flags, f) {
				flags += string(f)
			}
		default:
			return nil, false, &expectedError{fmt.Sprintf("regular expression option %q", f), "i, m, s or g"}
		}
	}
	if flags != "" {
		pattern = "(?" + flags + ")" + pattern
	}
	re = m.regexps[pattern]
	if re != nil {
		return re, global, nil
	}
	if err := m.charge(100 * len(pattern)); err != nil {
		return nil, false, err
	}
	if re, err = regexp.Compile(pattern); err != nil {
		return nil, false, fmt.Errorf("regular expression %.80q: %w", pattern, err)
	}
	m.regexps[pattern] = re
	return re, global, nil
}

// chargeMatch limits the time that regular expressions take: it charges a match as memory.
func (m *machine) chargeMatch(re *regexp.Regexp, text string) error {
	return m.charge(len(text) * (1 + len(re.String())/8))
}

// scope holds variables. A macro that is called sees those of its callers, and
// changes only its own.
type scope struct {
	vars map[string]string
	args []string // %{0}, %{1}...: of the macro that the scope belongs to; nil inside %tmp
	up   *scope
}

func (s *scope) get(name string) (string, bool) {
	for ; s != nil; s = s.up {
		if v, ok := s.vars[name]; ok {
			return v, true
		}
		if s.args != nil && isDigits(name) {
			i := int(Number(name))
			if len(name) <= 6 && i < len(s.args) {
				return s.args[i], true
			}
			return "", false
		}
	}
	return "", false
}

func isDigits(s string) bool { return s != "" && status.Digits(s) == len(s) }

// variable is the value of %{name}: set by the text, or known from the context.
func (m *machine) variable(name string) string {
	if v, ok := m.vars.get(name); ok {
		return v
	}
	c := m.c
	switch name {
	case "res":
		return c.Res
	case "resdir":
		if res := m.variable("res"); res != "" {
			return c.root() + "/resource-" + res
		}
		return ""
	case "mars":
		return c.root()
	case "host":
		return c.Host
	case "real_host", "real-host":
		return c.Node
	case "ip":
		return m.observed(schema.Address.Of(m.variable("host")).Get(c.Tree))
	case "timeout":
		return seconds(m.timeout)
	case "window":
		return seconds(c.Window)
	case "threshold":
		return itoa(c.Threshold)
	case "stuck-seconds":
		return seconds(c.Stuck)
	case "callstack":
		return strings.Join(m.stack, " ")
	}
	return c.Vars[name]
}

func seconds(d time.Duration) string { return ftoa(d.Seconds()) }
