package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"mars/cmd/internal/settings"
	"mars/internal/sys/linux"
	"mars/symlinktree"
)

// requestFile, in the root directory, passes a new command line to the running marsd, which writes its answer into the
// same file.
const requestFile = ".marsd-reload"

// reloadRequest is the content of requestFile.
type reloadRequest struct {
	From   int      // process that waits for the answer; the request is invalid once that process has exited
	Args   []string // of marsd, without the program
	Answer string   `json:",omitempty"` // reloadDone, or an error
}

const reloadDone = "done"

const (
	reloadPoll    = 50 * time.Millisecond
	reloadTimeout = 150 * time.Second // marsd may take 100 s to bring slow disks up to date
)

// reloadCommand makes the running marsd execute the installed program with new settings, and waits for the result.
func reloadCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reload [FLAGS]",
		Short: "make the running marsd execute the installed program, with these flags and the current settings",
		Long: `reload checks the settings first. If they are wrong it names the cause, and the running marsd continues with
the old ones. Block devices and clients of the unix sockets pause briefly; clients of --nbd-tcp are disconnected.
Without FLAGS, marsd keeps those with which it runs. Otherwise give all flags, as for a start.
systemctl reload marsd calls it.`,
		DisableFlagParsing:    true, // they are those of marsd
		DisableFlagsInUseLine: true,
		SilenceUsage:          true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
				return cmd.Help()
			}
			if len(args) == 0 {
				var err error
				if args, err = adoptRunningFlags(); err != nil {
					return fmt.Errorf("nothing has changed: read the flags of the running marsd: %w", err)
				}
			}
			return reload(args, cmd.OutOrStdout())
		},
	}
}

// adoptRunningFlags returns the flags of the running marsd, and enters its working directory, to which they can refer.
func adoptRunningFlags() ([]string, error) {
	s, err := settings.Read(nil)
	if err != nil {
		return nil, err
	}
	running, ok := linux.LockHolder(filepath.Join(s.Node.Root, symlinktree.DaemonLock))
	if !ok {
		return nil, fmt.Errorf("no marsd runs on %s", s.Node.Root)
	}
	proc := fmt.Sprintf("/proc/%d/", running.PID)
	line, err := os.ReadFile(proc + "cmdline")
	if err != nil {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")[1:], os.Chdir(proc + "cwd")
}

func reload(args []string, out io.Writer) error {
	s, err := settings.Read(args)
	var lock *os.File
	if err == nil {
		lock, err = lockReloads(s.Node.Root)
	}
	if err == nil {
		defer lock.Close()
		err = s.CheckStart()
	}
	if err != nil {
		return fmt.Errorf("nothing has changed: %w", err)
	}
	running, ok := linux.LockHolder(filepath.Join(s.Node.Root, symlinktree.DaemonLock))
	if !ok {
		return fmt.Errorf("no marsd runs on %s", s.Node.Root)
	}
	request := reloadRequest{From: os.Getpid(), Args: args}
	if err := request.write(s.Node.Root); err != nil {
		return err
	}
	defer os.Remove(filepath.Join(s.Node.Root, requestFile))
	if err := syscall.Kill(running.PID, syscall.SIGUSR2); err != nil {
		return fmt.Errorf("signal %s: %w", running, err)
	}
	for deadline := time.Now().Add(reloadTimeout); time.Now().Before(deadline); time.Sleep(reloadPoll) {
		switch r, err := readRequest(s.Node.Root); {
		case err != nil:
			return err
		case r.Answer == reloadDone:
			fmt.Fprintln(out, "marsd runs with the current settings")
			return nil
		case r.Answer != "":
			return fmt.Errorf("marsd continues as before: %s", r.Answer)
		}
		if syscall.Kill(running.PID, 0) != nil {
			return errors.New("marsd has exited; its log has the reason")
		}
	}
	return fmt.Errorf("marsd has not answered within %s; its log has the reason", reloadTimeout)
}

// lockReloads waits until no other reload runs, because all use requestFile. Closing the result releases the lock.
func lockReloads(root string) (*os.File, error) {
	dir, err := os.Open(root)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(reloadTimeout); time.Now().Before(deadline); time.Sleep(reloadPoll) {
		if !errors.Is(syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
			return dir, nil // also if the file system has no locks
		}
	}
	dir.Close()
	return nil, fmt.Errorf("another reload or a marsadm command has locked %s for %s", root, reloadTimeout)
}

func readRequest(root string) (r reloadRequest, err error) {
	path := filepath.Join(root, requestFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// write replaces the file as a whole.
func (r reloadRequest) write(root string) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	path := filepath.Join(root, requestFile)
	if err := os.WriteFile(path+".new", b, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// openRequest returns the request if it has no answer yet and its sender still runs.
func openRequest(root string) (r reloadRequest, ok bool) {
	r, err := readRequest(root)
	return r, err == nil && r.Answer == "" && r.From > 0 && syscall.Kill(r.From, 0) == nil
}

// answerRequest answers "marsd reload", if one waits.
func answerRequest(root, answer string) {
	if r, ok := openRequest(root); ok {
		r.Answer = answer
		_ = r.write(root) // if this fails, "marsd reload" times out
	}
}
