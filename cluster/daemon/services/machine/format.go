package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/services"
)

// formatScript makes the file system $1 on the device $2, with the further options $3. It checks for a signature and
// runs mkfs in one process, so it finishes even if marsd exits in between.
const formatScript = `found=$(wipefs --no-act --noheadings --output=TYPE "$2") || exit
if [ -n "$found" ]; then
	echo "$2 has a signature of $found, so marsd does not format it"
	exit 1
fi
exec "mkfs.$1" -q $3 "$2"`

// formatLogPrefix begins the name of the file with the output of mkfs; the name of the volume follows. That file is
// locked for as long as mkfs has it open.
const formatLogPrefix = "format-"

func (m *machine) formatLog(volume string) string {
	return filepath.Join(m.dir, formatLogPrefix+volume)
}

// Format makes a file system on a device without a signature. mkfs keeps running if ctx is cancelled or marsd exits,
// because marsd never tries to format a volume twice.
func (m *machine) Format(ctx context.Context, t services.Target, volume string) error {
	if err := asError(m.refusals(t.Wish)); err != nil {
		return err
	}
	delete(m.proven, volume)
	log, err := createLocked(m.formatLog(volume))
	if err != nil {
		return err
	}
	defer log.Close()
	v := volumeOf(t, volume)
	cmd := exec.Command("/bin/sh", "-c", formatScript, "format", v.Filesystem, t.Devices[volume], formatOptions(v))
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for marsd
	if err := cmd.Start(); err != nil {
		return err
	}
	_, err = awaitOrAbandon(ctx, func() (string, error) { return "", cmd.Wait() })
	if err != nil {
		return fmt.Errorf("format %s: %w: %s", t.Devices[volume], err, m.formatOutput(volume))
	}
	return removeFile(log.Name())
}

func createLocked(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}

// formatLogs returns the volumes that have a log, by whether their mkfs runs.
func (m *machine) formatLogs() (running, ended []string) {
	files, _ := os.ReadDir(m.dir) // the directory is missing until its first file is written
	for _, f := range files {
		volume, isLog := strings.CutPrefix(f.Name(), formatLogPrefix)
		switch {
		case !isLog:
		case isLocked(m.formatLog(volume)):
			running = append(running, volume)
		default:
			ended = append(ended, volume)
		}
	}
	return running, ended
}

// Formatting returns the volumes on which mkfs runs, also if an earlier marsd has started it.
func (m *machine) Formatting() []string {
	running, _ := m.formatLogs()
	return running
}

func (m *machine) removeFormatLogs() {
	_, ended := m.formatLogs()
	for _, volume := range ended {
		_ = os.Remove(m.formatLog(volume)) // else the next boot removes it
	}
}

func (m *machine) formatOutput(volume string) string {
	text, _ := os.ReadFile(m.formatLog(volume))
	return strings.Join(strings.Fields(string(text)), " ")
}

// noFilesystem returns the error for a device without a signature, with the complaint of its mkfs if there is one.
func (m *machine) noFilesystem(volume, device string) error {
	if output := m.formatOutput(volume); output != "" {
		return fmt.Errorf("%s has no file system: %s", device, output)
	}
	return fmt.Errorf("%s has no file system", device)
}
