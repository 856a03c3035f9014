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
	"mars/internal/format/redact"
	"mars/internal/sys/systemd"
)

// This file finds out why a unit has failed. systemctl only tells that it has, and points to the journal, which lacks
// the messages of a program with a log of its own.

const (
	logDir       = "/var/log"
	logLimit     = 3 * time.Second // for reading the logs
	journalLines = "40"
	// lastWords is how old a message can be that explains an exit. It exceeds the time between two looks.
	lastWords = 10 * time.Second
)

// explainStart replaces the error of systemctl for a unit that has not started.
func (m *machine) explainStart(ctx context.Context, unit string, err error) error {
	exit, hasRun := errors.AsType[*systemd.ExitError](err)
	if !hasRun || ctx.Err() != nil {
		return err
	}
	return errors.New(unit + " did not start" + findCause(ctx, unit, m.startedAt, exit.JobVerdict(unit)))
}

// exitCause is the explanation for the end of one run of a unit. Each look would otherwise read the logs again.
type exitCause struct{ run, text string }

// explainExit continues the description of a unit that has ended by itself. The messages of one that was killed would
// only mislead.
func (m *machine) explainExit(ctx context.Context, unit string, state systemd.State) string {
	if state.Result != "exit-code" && state.Result != "success" {
		return ""
	}
	if run := fmt.Sprint(unit, state.Invocation, m.startedAt); m.exitCause.run != run {
		since := time.Now().Add(-lastWords)
		if m.startedAt.After(since) {
			since = m.startedAt
		}
		m.exitCause = exitCause{run, findCause(ctx, cmp.Or(state.ID, unit), since, "")}
	}
	return m.exitCause.text
}

// findCause returns the end of a sentence with the decisive message of a unit, and its log. verdict replaces a missing
// message, and can be empty.
func findCause(ctx context.Context, unit string, since time.Time, verdict string) string {
	ctx, cancel := context.WithTimeout(ctx, logLimit)
	defer cancel()
	message := verdict
	if line := decisiveLine(journalOf(ctx, unit, since)); line != "" {
		message = redact.QuoteOutput(line)
	}
	log := " (see " + logOf(ctx, unit, since) + ")"
	if message == "" {
		return log
	}
	return ": " + message + log
}

// journalOf returns the last lines that the processes of a unit have printed since a point in time.
func journalOf(ctx context.Context, unit string, since time.Time) []string {
	limited, cancel := context.WithTimeout(ctx, logLimit/2)
	defer cancel()
	_, _ = runOnVolume(limited, "journalctl", "--sync") // without it, the last lines can be missing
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
