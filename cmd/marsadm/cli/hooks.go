package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
	"mars/cmd/marsadm/macro"
)

// searchPath returns the directories with hooks, macros and templates of an administrator: MARS_PATH, or the usual ones. The default of
// the original begins with the current directory. This one does not, because other users could put files there that root would run.
func searchPath(env Env) []string {
	if p := env.Getenv("MARS_PATH"); p != "" {
		return slices.DeleteFunc(strings.Split(p, ":"), func(d string) bool { return d == "" })
	}
	var dirs []string
	if home := env.Getenv("HOME"); home != "" {
		dirs = append(dirs, filepath.Join(home, ".marsadm"))
	}
	return append(dirs, etcDir(env), "/usr/lib/marsadm", "/usr/local/lib/marsadm")
}

func etcDir(env Env) string {
	if d := env.Getenv("ETC_MARSADM"); d != "" {
		return d
	}
	return "/etc/marsadm"
}

// hooks returns the executables for a phase (pre, post, all-pre, all-post) of a command, in the order in which they
// run.
func hooks(env Env, phase, command string) []string {
	var out []string
	for _, dir := range searchPath(env) {
		for _, name := range []string{"hook-" + phase + "-" + command, "hook-" + phase} {
			if executable(filepath.Join(dir, name)) {
				out = append(out, filepath.Join(dir, name))
			}
			list, err := os.ReadDir(filepath.Join(dir, name+".d"))
			if err != nil {
				continue
			}
			for _, e := range list { // sorted by name
				if path := filepath.Join(dir, name+".d", e.Name()); executable(path) {
					out = append(out, path)
				}
			}
		}
	}
	return out
}

func executable(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0
}

// trusted returns an error for a file that another user may have written.
func trusted(path string) error {
	st, err := os.Stat(path)
	if err != nil {
		return err
	}
	if uid, foreign := macro.ForeignOwner(st); foreign {
		return fmt.Errorf("%s belongs to user %d", path, uid)
	}
	if st.Mode()&0o022 != 0 {
		return fmt.Errorf("%s can be written by others (mode %04o)", path, st.Mode().Perm())
	}
	return nil
}

// runHooks runs the hooks of one phase as COMMAND RESOURCE ARGS. If one fails, the command stops for that resource,
// unless it is forced.
func (s *session) runHooks(ctx context.Context, phase, res string, args []string) error {
	for _, hook := range hooks(s.env, phase, s.Command) {
		if s.DryRun {
			s.Plan("would run hook '%s'", strings.Join(append([]string{hook, s.Command, res}, args...), " "))
			continue
		}
		err := trusted(hook)
		if err == nil {
			s.Detail("running hook %s", hook)
			cmd := exec.CommandContext(ctx, hook, append([]string{s.Command, res}, args...)...)
			cmd.Env = append(os.Environ(), "MARS_ROOT="+s.Tree.Root(), "MARS_NODE="+s.Node, "MARS_HOST="+s.Host)
			cmd.WaitDelay = killDelay
			var out []byte
			out, err = cmd.CombinedOutput()
			if len(out) > 0 {
				s.print("%s\n", strings.TrimSuffix(string(out), "\n"))
			}
		}
		switch {
		case err == nil:
		case s.Force:
			s.Warn("hook %s: %v", hook, err)
		default:
			return refusal.New("repair the hook, or --force to go on without it", "hook %s: %v", hook, hookError(err))
		}
	}
	return nil
}

// killDelay is how long a hook that was killed can keep its output open, in nanoseconds.
const killDelay = 5e9

func hookError(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() >= 0 {
		return fmt.Errorf("exit code %d", exit.ExitCode())
	}
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("its interpreter does not exist")
	}
	return err
}
