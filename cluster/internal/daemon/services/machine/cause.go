package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"mars/internal/format/input"
	"mars/internal/sys/systemd"
)

// This file finds out why a unit has failed. systemctl only tells that it has, and points to the journal, which lacks
// the messages of a program with a log of its own.

const (
	logDir       = "/var/log"
	logLimit     = 3 * time.Second // for reading the logs
	journalLines = "40"
)

// causes has the explanations of the failures since the last start.
type causes struct {
	since  time.Time
	byUnit map[string]string
}

// explainStart replaces the error of systemctl for a unit that has not started.
func (m *machine) explainStart(ctx context.Context, unit string, err error) error {
	exit, hasRun := errors.AsType[*systemd.ExitError](err)
	if !hasRun || ctx.Err() != nil {
		return err
	}
	verdict, _, _ := strings.Cut(exit.Output, ` See "`)
	verdict = strings.TrimPrefix(verdict, "Job for "+unit+" failed because ")
	verdict = cmp.Or(strings.TrimSuffix(verdict, "."), exit.Err.Error())
	return errors.New(m.causes.explain(ctx, unit, unit+" did not start", verdict))
}

// explain adds to the description of a failure the decisive message of the unit, and its log. verdict replaces a
// missing message, and can be empty.
func (c *causes) explain(ctx context.Context, unit, failure, verdict string) string {
	if c.since.IsZero() { // an earlier marsd has started the unit
		return failure
	}
	if _, isKnown := c.byUnit[unit]; !isKnown {
		ctx, cancel := context.WithTimeout(ctx, logLimit)
		defer cancel()
		message := cmp.Or(decisiveLine(journalOf(ctx, unit, c.since)), verdict)
		if c.byUnit == nil {
			c.byUnit = map[string]string{}
		}
		c.byUnit[unit] = describeCause(message, logOf(ctx, unit, c.since))
	}
	return failure + c.byUnit[unit]
}

func describeCause(message, log string) string {
	if message == "" {
		return " (see " + log + ")"
	}
	return ": " + message + " (see " + log + ")"
}

// journalOf returns the last lines that the processes of a unit have printed since a point in time.
func journalOf(ctx context.Context, unit string, since time.Time) []string {
	_, _ = runOnVolume(ctx, "journalctl", "--sync") // without it, the last lines can be missing
	text, _ := runOnVolume(ctx, "journalctl", "--quiet", "--no-pager", "--output=cat", "--lines="+journalLines,
		"--since="+asTimestamp(since), "_SYSTEMD_UNIT="+unit) // a node can run without a journal
	return printableLines(text)
}

func asTimestamp(t time.Time) string { return fmt.Sprintf("@%d.%06d", t.Unix(), t.Nanosecond()/1000) }

// signsOfCause match the lines that name a cause, the surest first. A match leaves out the time before a log level.
var signsOfCause = []func() *regexp.Regexp{
	input.Pattern(`\b(PANIC|FATAL)\b.*|\[(emerg|ERROR)\].*`),
	input.Pattern(`(?i)^.*\b(fatal|error|failed|cannot|could not|denied|wrong)\b.*`),
}

// decisiveLine returns the line that most likely names the cause. Programs go on to print its consequences.
func decisiveLine(lines []string) string {
	for _, sign := range signsOfCause {
		for _, line := range lines {
			if match := sign().FindString(line); match != "" {
				return match
			}
		}
	}
	if len(lines) == 0 {
		return ""
	}
	return lines[len(lines)-1]
}

// logOf names the log that has the details: that of the kernel for a mount, and for a program its directory in
// /var/log if it has written there since the start.
func logOf(ctx context.Context, unit string, since time.Time) string {
	if filepath.Ext(unit) == ".mount" {
		return "journalctl -k"
	}
	program := unit[:strings.IndexAny(unit, "@-.")]
	dir := filepath.Join(logDir, program)
	written, _ := runOnVolume(ctx, "find", "-H", dir, "-maxdepth", "1", "-type", "f", "-newermt", asTimestamp(since), "-print", "-quit")
	if written != "" {
		return dir
	}
	return "journalctl -u " + input.ShellWord(unit)
}
