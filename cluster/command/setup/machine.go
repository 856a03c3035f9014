package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/model/refusal"
)

// machine has what setup uses beside control.Env.
type machine struct {
	// output runs a program, and returns its standard output.
	output       func(ctx context.Context, line ...string) (string, error)
	synchronised func() bool // NTP keeps the clock
	fstab        string
	modules      string        // the directory of the loaded drivers
	peerTimeout  time.Duration // in which a peer tries to connect, and reports its failure
}

func thisMachine() machine {
	return machine{output: output, fstab: "/etc/fstab", modules: "/sys/module", peerTimeout: 15 * time.Second,
		synchronised: func() bool {
			state, err := unix.Adjtimex(new(unix.Timex))
			return err != nil || state != unix.TIME_ERROR
		}}
}

// packages has the package of each program that a minimal system can lack.
var packages = map[string]string{"lvm": "lvm2", "mkfs.ext4": "e2fsprogs", "systemctl": "systemd"}

func output(ctx context.Context, line ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "LC_ALL=C", "LVM_SUPPRESS_FD_WARNINGS=1"), &stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // LVM must not be killed
	out, err := cmd.Output()
	if name := packages[line[0]]; name != "" && errors.Is(err, exec.ErrNotFound) {
		return "", refusal.NotFound.New("install the package "+name+thenRepeat, "the program %s is missing", line[0])
	} else if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(line[:2], " "), err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return strings.TrimSpace(string(out)), nil
}

// call runs a program for its effect.
func (m machine) call(ctx context.Context, line ...string) error {
	_, err := m.output(ctx, line...)
	return err
}

// readIfExists returns the content of a file; nothing if it is missing.
func readIfExists(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// appendLine adds a whole line or nothing. It writes in place, so the file keeps its owner, labels and links.
func appendLine(path, line string) error {
	old, err := readIfExists(path)
	if err != nil {
		return err
	}
	if bytes.IndexByte(old, 0) >= 0 {
		return refusal.New(fmt.Sprintf("add the line %q yourself", line)+thenRepeat, "%s is not in UTF-8", path)
	}
	if len(old) > 0 && old[len(old)-1] != '\n' {
		line = "\n" + line
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.WriteString(line + "\n"); err != nil {
		err = errors.Join(err, f.Truncate(int64(len(old))))
	}
	return errors.Join(err, f.Sync(), f.Close())
}
