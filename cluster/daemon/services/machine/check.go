package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/sys/linux"
	"mars/internal/sys/lists"
)

// checkPath is the PATH of a health check, which inherits nothing from the environment of marsd.
const checkPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// With these exit codes a shell tells that it cannot execute or find a program.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
)

// exitNotReady is the exit code for service.ErrNotReady: EX_TEMPFAIL of sysexits.h.
const exitNotReady = 75

// outputDelay is how long the output of a check that has ended can stay open in a process that it has left behind.
const outputDelay = 200 * time.Millisecond

// programDirs returns a directory of the administrator, and then those of the package that it hides.
func programDirs(own string) []string {
	packaged := filepath.Join("lib/mars", filepath.Base(own))
	dirs := []string{own}
	if marsd, err := os.Executable(); err == nil {
		dirs = append(dirs, filepath.Join(filepath.Dir(marsd), "..", packaged))
	}
	return slices.Compact(append(dirs, filepath.Join("/usr", packaged)))
}

// checker runs the health check of one resource.
type checker struct {
	dirs []string

	running sync.Mutex // locked until the program has ended, which a hanging file system can delay beyond its kill

	mu       sync.Mutex
	lastName string
	unusable error // why the last run of that check has told nothing
}

// Check runs the health check of a target once, and returns nil if the application is healthy. It returns within the
// timeout of the check, and can run beside the steps. An error that wraps service.ErrCheckUnusable tells nothing about
// the application; Look reports its cause.
func (m *machine) Check(ctx context.Context, t services.Target) error {
	check := t.Wish.Check
	address := ""
	if t.Wish.Address.IsValid() {
		address = t.Wish.Address.Addr().String()
	}
	env := append(m.programEnv(t.Wish), "MARS_ADDRESS="+address)
	if err := m.checker.run(ctx, check, env); err != nil {
		return fmt.Errorf("the health check %s %w", check.Name, err)
	}
	return nil
}

// programEnv returns the environment that health checks and drill programs have in common.
func (m *machine) programEnv(spec service.Local) []string {
	mounts := lists.Map(mounted(spec.Volumes), func(v service.Volume) string { return v.Path })
	return []string{
		"PATH=" + checkPath,
		"MARS_RESOURCE=" + string(m.res),
		"MARS_MOUNTS=" + strings.Join(mounts, " "),
	}
}

func (c *checker) run(ctx context.Context, check service.Check, env []string) error {
	program, err := findProgram(c.dirs, check.Name)
	if err != nil {
		return fmt.Errorf("%w: %w", service.ErrCheckUnusable, err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, check.Timeout, fmt.Errorf("has not answered within %s", input.FormatSpan(check.Timeout)))
	defer cancel()
	if !c.running.TryLock() { // else each run would leave a further process behind
		return errors.New("hangs, and cannot be killed")
	}
	_, err = awaitOrAbandon(ctx, func() (string, error) {
		defer c.running.Unlock()
		return "", runCheck(ctx, program, env)
	})
	c.noteResult(check.Name, err)
	return err
}

// findProgram returns the path of a program in the first of some directories that has it.
func findProgram(dirs []string, name string) (string, error) {
	if _, err := conf.ParseProgramName(name, dirs[0]); err != nil {
		return "", err
	}
	for _, dir := range dirs {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		switch {
		case err != nil:
			continue
		case !info.Mode().IsRegular() || unix.Access(path, unix.X_OK) != nil:
			return "", fmt.Errorf("%s is not executable", path)
		}
		return path, nil
	}
	return "", fmt.Errorf("the program %s is not installed", filepath.Join(dirs[0], name))
}

func (c *checker) noteResult(name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastName = name
	c.unusable = nil
	if errors.Is(err, service.ErrCheckUnusable) {
		c.unusable = err
	}
}

// obstacle returns why the node cannot run a health check; "" if it can. The last run counts only while there are
// further ones, which can show a repair.
func (c *checker) obstacle(name string, serviceRuns bool) string {
	if name == "" {
		return ""
	}
	if _, err := findProgram(c.dirs, name); err != nil {
		return err.Error()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if serviceRuns && c.lastName == name && c.unusable != nil {
		return "the program " + c.unusable.Error()
	}
	return ""
}

// runCheck runs a program, and leaves none of its processes behind.
func runCheck(ctx context.Context, program string, env []string) error {
	output := &linux.Tail{Limit: maxOutput}
	state, err := linux.Program{Line: []string{program}, Env: env, Output: output, OutputDelay: outputDelay}.Run(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", service.ErrCheckUnusable, err)
	}
	switch code := state.ExitCode(); {
	case code == 0:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case code == exitNotReady:
		return fmt.Errorf("%w: %s", service.ErrNotReady, lastLineOr(output, state.String()))
	case code == exitNotExecutable, code == exitNotFound:
		return fmt.Errorf("%w: %s", service.ErrCheckUnusable, lastLineOr(output, state.String()))
	}
	return fmt.Errorf("has failed: %s", lastLineOr(output, state.String()))
}
