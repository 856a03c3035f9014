package cli

import (
	"strings"

	"mars/internal/format/input"
)

// Colours of the terminal.
const (
	plain  = "\x1b[0m"
	bold   = "\x1b[1m"
	red    = "\x1b[31m"
	green  = "\x1b[32m"
	yellow = "\x1b[33m"
	cyan   = "\x1b[36m"
)

// ownColours matches these colours.
var ownColours = input.Pattern("\x1b\\[(0|1|31|32|33|36)m")

// colour reports whether output has colours: on a terminal that supports them, unless NO_COLOR is set (https://no-color.org).
func (s *session) colour() bool {
	return s.env.OutTerminal && s.env.Getenv("NO_COLOR") == "" && s.env.Getenv("TERM") != "dumb"
}

// stateColours are the colours of state words: green is normal, yellow is in progress or switched off, red needs an administrator.
var stateColours = map[string]string{
	"UpToDate": green, "Uptodate": green, "Replicating": green, "Replaying": green, "Primary": green, "Secondary": green,
	"OutDated": yellow, "Outdated": yellow, "WriteBack": yellow, "Recovery": yellow, "Syncing": yellow, "NotYetPrimary": yellow,
	"RemainsPrimary": yellow, "PausedSync": yellow, "PausedFetch": yellow, "PausedReplay": yellow, "Detaching": yellow,
	"Detached": yellow, "NotStarted": yellow, "NoPrimaryDesignated": yellow, "NotJoined": yellow, "NoAttach": yellow, "Partial": yellow,
	"InConsistent": red, "Unconfirmed": red, "OtherDisk": red, "Inconsistent": red, "Orphan": red, "NotPresent": red,
	"EmergencyMode": red, "BehindHole": red, "NoSuchPrimary": red, "ForcedPrimary": red,
	"UnResponsive": red, "ModuleNotLoaded": red, "PrimaryUnreachable": red, "DefectiveLog": red, "IncompleteLog": red,
	"UnInitializedLogRecord": red, "MissingLog": red, "DISK_ERROR": red, "Differs": red,
}

var (
	// statusLine is "  RES [n/m] STATES...": the first letters of a state word decide.
	statusLine = input.Pattern(`^  \S+ \[[0-9]+/[0-9]+\] `)
	stateWord  = input.Pattern(`[A-Za-z_]+`)
	barLine    = input.Pattern(`^     (syncing|replaying): (\[[=>:.]*\])`)
)

// colourise adds colours to the lines of a status view. Other texts stay as they are.
func colourise(text string) string {
	lines := strings.SplitAfter(text, "\n")
	for i, l := range lines {
		body := strings.TrimSuffix(l, "\n")
		end := l[len(body):]
		switch {
		case strings.HasPrefix(body, "--------- "):
			lines[i] = bold + body + plain + end
		case strings.HasPrefix(body, "ERRORS "):
			lines[i] = red + body + plain + end
		case strings.HasPrefix(body, "WARNINGS "), strings.HasPrefix(body, "++++"), strings.HasPrefix(body, "     Hint:"):
			lines[i] = yellow + body + plain + end
		case statusLine().MatchString(body):
			head := statusLine().FindString(body)
			lines[i] = head + colourWords(body[len(head):]) + end
		case barLine().MatchString(body):
			m := barLine().FindStringSubmatchIndex(body)
			lines[i] = body[:m[4]] + cyan + body[m[4]:m[5]] + plain + body[m[5]:] + end
		}
	}
	return strings.Join(lines, "")
}

// colourWords colours state words, including text in brackets after them. It does not colour them as part of a path or name.
func colourWords(s string) string {
	words := strings.Split(s, " ")
	for i, w := range words {
		head := stateWord().FindString(w)
		if c := stateColours[head]; c != "" && strings.HasPrefix(w, head) &&
			(len(w) == len(head) || strings.ContainsRune("[=", rune(w[len(head)]))) {
			words[i] = c + w + plain
		}
	}
	return strings.Join(words, " ")
}
