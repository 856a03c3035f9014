package demo

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/nbdclient"
)

const (
	defaultSize = 128 << 20
	resource    = "r0"
	// limit of each wait; a machine that is this slow is broken.
	waitLimit = 5 * time.Minute
	poll      = 20 * time.Millisecond
)

// scenario is one run of the demo.
type scenario struct {
	opt   options
	ui    *ui
	dir   string
	nodes []*node
	app   *application

	alias   string   // a symlink to dir, if marsd cannot use the path of dir
	webhook *webhook // receives the notifications; nil in the tour
}

// step is one numbered part of the demo.
type step struct {
	title string
	do    func(context.Context) error
}

func (s *scenario) alpha() *node { return s.nodes[0] }
func (s *scenario) beta() *node  { return s.nodes[1] }
func (s *scenario) gamma() *node { return s.nodes[2] }

// run runs the demo and prints it to out. It returns nil if all checks have passed.
func run(ctx context.Context, o options, out io.Writer) (err error) {
	o.Size = cmp.Or(o.Size, defaultSize)
	if err := checkSize(o.Size); err != nil {
		return err
	}
	// The kernel kills the daemons when the thread that started them ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	s := &scenario{opt: o, ui: newUI(out, o.Terminal, o.Terminal && !o.NoColor)}
	s.ui.timed = o.Tour
	steps, err := s.prepare()
	if err != nil {
		return errors.Join(err, s.cleanup())
	}
	err = s.play(ctx, steps)
	s.ui.end()
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return errors.Join(err, s.cleanup())
	default:
		s.ui.fail(err)
		s.showLogs()
	}
	text := "what was written on alpha was read on beta, and three disks are equal"
	if err != nil {
		text = err.Error()
	}
	s.ui.result(err == nil, text)
	if o.Keep {
		s.explainCluster()
		return errors.Join(err, s.stopNotifications())
	}
	if err == nil {
		s.ui.say("marsd demo --keep leaves the cluster and its page running.")
	}
	return errors.Join(err, s.cleanup())
}

// play runs the steps of the demo.
func (s *scenario) play(ctx context.Context, steps []step) error {
	for _, step := range steps {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		s.ui.begin(step.title)
		if err := step.do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// prepare makes the files of the nodes, prints the introduction, and returns the steps.
func (s *scenario) prepare() ([]step, error) {
	s.app = newApplication(s.opt.Size)
	if err := s.makeNodes(); err != nil {
		return nil, err
	}
	if s.opt.Tour {
		return s.prepareTour()
	}
	return s.prepareStory()
}

func (s *scenario) makeNodes() error {
	exe := s.opt.Exe
	if exe == "" {
		var err error
		if exe, err = os.Executable(); err != nil {
			return fmt.Errorf("find the marsd binary: %w", err)
		}
	}
	if err := s.makeDir(); err != nil {
		return err
	}
	if s.opt.Keep {
		// `go run` removes its binary at the end, so a cluster that is kept needs a copy.
		var err error
		if exe, err = s.install(exe); err != nil {
			return err
		}
	}
	names := []string{"alpha", "beta", "gamma"}
	addrs, err := addresses(len(names))
	if err != nil {
		return err
	}
	for i, name := range names {
		n := &node{name: name, addr: addrs[i], dir: s.nodeDir(name), exe: exe}
		s.nodes = append(s.nodes, n)
		if err := n.prepare(); err != nil {
			return err
		}
	}
	return nil
}

// marsadm shows and runs a command; it must succeed.
func (s *scenario) marsadm(ctx context.Context, n *node, args ...string) error {
	words := lists.Map(args, input.ShellWord)
	s.ui.command(n.name, "marsadm "+strings.Join(words, " "))
	return s.quiet(ctx, n, true, args...)
}

// quiet runs a command without showing it; its output appears if show is set.
func (s *scenario) quiet(ctx context.Context, n *node, show bool, args ...string) error {
	stdout, stderr, code := n.marsadm(ctx, args...)
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	if code != 0 {
		return fmt.Errorf("marsadm %s on %s ended with exit code %d\n%s%s", strings.Join(args, " "), n.name, code, stdout, stderr)
	}
	if show {
		s.ui.output(withoutNoise(stdout), 40)
		s.ui.output(withoutNoise(stderr), 20)
	}
	return nil
}

// withoutNoise removes the lines of a view that are the same on every node, and the progress of apply --wait.
func withoutNoise(text []byte) []byte {
	var out []byte
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(line, []byte("used-")) && !bytes.Contains(line, []byte(" pending: ")) {
			out = append(out, line...)
		}
	}
	return out
}

// view returns the number that a macro of marsadm prints, -1 after an error.
func (s *scenario) view(ctx context.Context, n *node, macro string) int64 {
	stdout, _, code := n.marsadm(ctx, "view-"+macro, resource)
	v, err := strconv.ParseInt(strings.TrimSpace(string(stdout)), 10, 64)
	if code != 0 || err != nil {
		return -1
	}
	return v
}

// startDaemon starts marsd and waits for its first heartbeat.
func (s *scenario) startDaemon(ctx context.Context, n *node) error {
	s.ui.command(n.name, "marsd "+strings.Join(n.daemonArgs(), " ")+" &")
	if err := n.start(s.opt.Keep); err != nil {
		return err
	}
	s.ui.output([]byte(fmt.Sprintf("pid %d", n.pid())), 1)
	return s.until(ctx, "marsd of "+n.name+" sends a heartbeat", func() (bool, string) {
		return n.get(schema.Time.Of(n.name).Path) != "", "no time link"
	})
}

// kill stops marsd with SIGKILL, and resets the statistics of the application.
func (s *scenario) kill(n *node) {
	s.app.resetStats()
	s.ui.command(n.name, fmt.Sprintf("kill -9 %d", n.pid()))
	n.kill()
	n.cmd = nil // until reports daemons that have ended, but not this one
}

func (s *scenario) export(n *node) nbdclient.Options {
	return nbdclient.Options{Network: "unix", Address: n.socket(resource), Export: resource}
}

// showLogs helps to find out what went wrong.
func (s *scenario) showLogs() {
	for _, n := range s.nodes {
		if tail := n.logTail(15); tail != "" {
			s.ui.say("the end of %s:", n.logFile())
			s.ui.output([]byte(tail), 15)
		}
	}
}

// cleanup stops all daemons and removes the directory.
func (s *scenario) cleanup() error {
	if s.app != nil && s.app.stop != nil {
		_ = s.app.finish()
	}
	done := make(chan struct{})
	for _, n := range s.nodes {
		go func() { n.stop(5 * time.Second); done <- struct{}{} }()
	}
	for range s.nodes {
		<-done
	}
	if s.webhook != nil {
		s.webhook.close()
	}
	var err error
	for _, path := range s.leftovers() {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// explainCluster prints how to use a cluster that was kept.
func (s *scenario) explainCluster() {
	u := s.ui
	u.line("")
	u.say("The cluster is still running. To see it in a browser: http://%s/", s.beta().page())
	u.say("To use it:")
	u.line("")
	u.line("     export PATH=%s:$PATH", input.ShellWord(filepath.Join(s.dir, "bin")))
	u.line("     . %s      %s", input.ShellWord(filepath.Join(s.beta().dir, "env")),
		u.paint(dim, "# be beta; alpha and gamma have such a file, too"))
	u.line("     marsadm status")
	u.line("")
	u.say("The page start/TRY.md of the manual continues from here. To stop the cluster:")
	u.line("")
	var pids []string
	for _, n := range s.nodes {
		if n.running() {
			pids = append(pids, strconv.Itoa(n.pid()))
		}
	}
	u.line("     kill %s; rm -r %s", strings.Join(pids, " "), input.ShellWords(s.leftovers()...))
}
