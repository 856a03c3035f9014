package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"mars/internal/sys/wait"
)

// Config of an Engine.
type Config struct {
	TemplateDirs []string
	UnitDir      string   // /run/systemd/system
	AdminDir     string   // /etc/systemd/system
	ScriptDir    string   // where .script files go
	Systemctl    string   // the program; empty: systemctl on PATH
	Escape       string   // character that begins a placeholder: @
	Incape       string   // character that begins a pattern in the name of a template: ^
	Dependencies []string // directives whose values are names of units; empty: the usual ones
	// Eval evaluates a text of the macro language; it may change vars. It passes each value from the tree to observe.
	Eval func(text string, vars Vars, observe func(value string)) (string, error)
	// Retry is the pause before a refused start or stop is tried again; it doubles.
	Retry time.Duration
	Tries int
}

// DefaultConfig fits a machine with systemd. It names no templates.
func DefaultConfig() Config {
	return Config{
		UnitDir: "/run/systemd/system", ScriptDir: "/etc/marsadm/systemd-generated-scripts", Systemctl: "systemctl",
		AdminDir: "/etc/systemd/system", Escape: "@", Incape: "^", Dependencies: dependencies, Retry: time.Second, Tries: 5,
	}
}

// Engine generates, starts and stops units.
type Engine struct{ cfg Config }

// New makes an Engine. Empty fields of cfg become those of DefaultConfig.
func New(cfg Config) *Engine {
	def := DefaultConfig()
	for _, f := range []struct{ to, from *string }{
		{&cfg.UnitDir, &def.UnitDir}, {&cfg.ScriptDir, &def.ScriptDir}, {&cfg.Systemctl, &def.Systemctl},
		{&cfg.AdminDir, &def.AdminDir}, {&cfg.Escape, &def.Escape}, {&cfg.Incape, &def.Incape},
	} {
		if *f.to == "" {
			*f.to = *f.from
		}
	}
	if len(cfg.Dependencies) == 0 {
		cfg.Dependencies = def.Dependencies
	}
	cfg.Retry = cmp.Or(max(cfg.Retry, 0), def.Retry)
	cfg.Tries = cmp.Or(max(cfg.Tries, 0), def.Tries)
	return &Engine{cfg: cfg}
}

// Available reports whether systemd runs here.
func (e *Engine) Available() bool {
	st, err := os.Stat(e.cfg.UnitDir)
	return err == nil && st.IsDir()
}

// lockPoll is the pause between two tries to get a lock.
const lockPoll = 20 * time.Millisecond

// Lock makes the caller the only process that generates and drives the units of a
// resource, until it calls unlock or ends. dir is the resource's directory.
func Lock(ctx context.Context, dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	t := time.NewTicker(lockPoll)
	defer t.Stop()
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { _ = f.Close() }, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), f.Close())
		}
		if err := wait.For(ctx, t.C); err != nil {
			return nil, errors.Join(
				fmt.Errorf("another marsadm drives these services and has not finished (lock on %s): %w",
					dir, err), f.Close())
		}
	}
}

// ErrNoTemplate is wrapped by the error of Resolve.
var ErrNoTemplate = errors.New("no template has that marker")

// Resolve returns the name of the unit that an administrator means by word. A word in capitals stands for the first template with a line
// "# WORD_START" (phase START) or "# WORD_STOP". Placeholders are expanded.
func (e *Engine) Resolve(word, phase string, vars Vars) (string, error) {
	name := word
	if word != "" && word == strings.ToUpper(word) && !strings.Contains(word, ".") {
		templates, err := LoadTemplates(e.cfg.TemplateDirs)
		if err != nil {
			return "", err
		}
		marker := word + "_" + phase
		i := slices.IndexFunc(templates, func(t Template) bool { return t.marked(marker) })
		if i < 0 {
			return "", fmt.Errorf("%w %q in %s", ErrNoTemplate, marker, strings.Join(e.cfg.TemplateDirs, " "))
		}
		name = templates[i].Name
	}
	name, err := e.expander(vars).expand(name)
	if err != nil {
		return "", err
	}
	if strings.Contains(name, e.cfg.Incape+"{") {
		return "", fmt.Errorf("template %s stands for many units: name one of them", name)
	}
	return name, validUnit(name)
}

// Start starts a unit and returns when it has started.
func (e *Engine) Start(ctx context.Context, unit string) error { return e.control(ctx, "start", unit) }

// Stop stops a unit and returns when it has stopped.
func (e *Engine) Stop(ctx context.Context, unit string) error { return e.control(ctx, "stop", unit) }

// StartNow starts a unit in one attempt, however often it has failed before. The caller limits the attempts.
func (e *Engine) StartNow(ctx context.Context, unit string) error {
	_ = e.systemctl(ctx, "reset-failed", "--", unit) // it fails for a unit that is not in memory
	return e.systemctl(ctx, "start", "--", unit)
}

// StopNow stops a unit in one attempt, which cancels a start that is under way.
func (e *Engine) StopNow(ctx context.Context, unit string) error {
	return e.systemctl(ctx, "stop", "--", unit)
}

// Kill ends the processes of a unit, if it has any.
func (e *Engine) Kill(ctx context.Context, unit string) {
	_ = e.systemctl(ctx, "kill", "--signal=KILL", "--", unit)
}

// Reload makes systemd read the files of all units again.
func (e *Engine) Reload(ctx context.Context) error { return e.systemctl(ctx, "daemon-reload") }

// control starts or stops a unit. It tries several times, because with --job-mode=fail systemd refuses while an opposite job runs.
func (e *Engine) control(ctx context.Context, verb, unit string) error {
	if err := validUnit(unit); err != nil {
		return err
	}
	retry := wait.Backoff{Min: e.cfg.Retry, Max: math.MaxInt64}
	for try := 1; ; try++ {
		var err error
		if filepath.Ext(unit) == scriptSuffix {
			path, _ := e.place(unit)
			err = run(ctx, path, verb)
		} else {
			err = e.systemctl(ctx, verb, "--job-mode=fail", unit)
		}
		if err == nil || try >= e.cfg.Tries || ctx.Err() != nil {
			return err
		}
		if retry.Sleep(ctx) != nil {
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

func (e *Engine) systemctl(ctx context.Context, args ...string) error {
	return run(ctx, e.cfg.Systemctl, args...)
}
