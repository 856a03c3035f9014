package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"

	"mars/internal/format/redact"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/build"
	"mars/internal/sys/systemd"
)

// bundleJournalLines bounds the time that journalctl takes, and the size of the bundle.
const bundleJournalLines = 20_000

// bundleJournal returns the last messages of marsd, and those of systemd about it. It does not ask for the whole unit, which
// includes what health checks and sendmail have logged. Nor does it take the messages of the kernel, in which file
// systems print damaged blocks.
func bundleJournal(ctx context.Context) (string, error) {
	text, err := systemd.Output(ctx, "journalctl", "--quiet", "--no-pager", "--output=short-iso-precise",
		"--lines="+strconv.Itoa(bundleJournalLines), "SYSLOG_IDENTIFIER=marsd", "+", "_PID=1", "UNIT=marsd.service")
	exit, failed := errors.AsType[*systemd.ExitError](err)
	switch {
	case failed:
		return "", fmt.Errorf("journalctl has failed: %w", exit.Err) // its output can have a part of the journal
	case text == "":
		return "", errors.New("the journal has no message of marsd that this user can read")
	}
	return text, nil
}

// bundleEvents returns the event log without what has to stay on the node, with one event in each line.
func bundleEvents(log eventlog.Dir) (string, error) {
	events, err := log.Read(eventlog.Filter{})
	if err != nil {
		return "", err
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	for _, e := range events {
		e.Local = nil
		hideLinkValue(e)
		if err := encoder.Encode(e); err != nil {
			return "", err
		}
	}
	return text.String(), nil
}

// hideLinkValue removes from the arguments of an event what the tree in the bundle does not show, either.
func hideLinkValue(e eventlog.Event) {
	switch {
	case e.Command == "set-link" && len(e.Arguments) > 0: // VALUE PATH, and the path can be relative
		e.Arguments[0] = redact.Mark
	case e.Kind == eventlog.Change && len(e.Arguments) > 1 && !bundleShowsValue(e.Arguments[0]): // PATH VALUE
		e.Arguments[1] = redact.Mark
	}
}

// bundleVersions returns the versions of this program and of the machine.
func bundleVersions(context.Context) (string, error) {
	text := fmt.Sprintf("version %s of marsadm, built with %s for %s\n", build.Version(), runtime.Version(), runtime.GOARCH)
	for _, path := range []string{"/proc/version", "/etc/os-release"} {
		content, _ := os.ReadFile(path) // a container can lack it
		text += "\n" + string(content)
	}
	return text, nil
}
