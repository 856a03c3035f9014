package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/symlinktree"
)

const (
	eventTimeFormat = time.DateTime
	// fewResources is how many resources a line names unasked.
	fewResources = 4
)

// eventLayout turns events into lines. A line is never wrapped, so that grep finds all of it.
type eventLayout struct {
	Zone         *time.Location
	NodeWidth    int
	AllResources bool
}

// nodeWidth returns the length of the longest name among the nodes of the cluster and of the events.
func nodeWidth(t symlinktree.Reader, events []eventlog.Event) (width int) {
	for _, host := range status.Hosts(t) {
		width = max(width, len(host))
	}
	for _, e := range events {
		width = max(width, len(e.Node))
	}
	return width
}

// Head returns the begin of a line: the time, and the node that has recorded the event.
func (l eventLayout) Head(e eventlog.Event) string {
	return fmt.Sprintf("%s  %-*s  ", e.ClusterTime().In(l.Zone).Format(eventTimeFormat), l.NodeWidth, e.Node)
}

// Text returns the rest of the line. It can have control characters.
func (l eventLayout) Text(e eventlog.Event) string {
	switch {
	case e.Kind == eventlog.Command:
		return commandText(e)
	case e.Kind == eventlog.Change && len(e.Arguments) > 0:
		return e.Text + ": " + strings.Join(e.Arguments, " -> ")
	case e.Gap != nil:
		begin := e.ClusterTime().Add(-e.Gap.To.Sub(e.Gap.From))
		return "since " + begin.In(l.Zone).Format(eventTimeFormat) + ", " + e.Text
	}
	text := e.Text
	if len(e.Resources) > 0 {
		named := fewResources
		if l.AllResources {
			named = len(e.Resources)
		}
		text = wording.Names(e.Resources, named) + ": " + text
	}
	if e.Kind == eventlog.Problem && e.Severity != "" && e.Condition != status.CondSyncRunning.Name { // status warns of a sync, but it is routine
		text = e.Severity + " " + text
	}
	if e.Kind == eventlog.Drill {
		text += " It took " + wording.SpanText(e.Seconds) + "."
	}
	if e.Kind == eventlog.Problem && e.Cause != "" {
		text += ": " + e.Cause
	}
	return text
}

func commandText(e eventlog.Event) string {
	text := cmp.Or(e.User, "someone") + " ran " + e.Text
	if len(e.Arguments) > 0 {
		text += " " + input.ShellWords(e.Arguments...)
	}
	local := cmp.Or(e.Local, new(eventlog.Local))
	if len(local.Arguments) > 0 {
		text += " -- " + input.ShellWords(local.Arguments...)
	}
	switch {
	case e.Result == eventlog.Succeeded:
		return text
	case e.Result == eventlog.Failed && local.Error != "":
		firstLine, _, _ := strings.Cut(local.Error, "\n")
		return text + " (failed: " + firstLine + ")"
	}
	return text + " (" + string(e.Result) + ")"
}
