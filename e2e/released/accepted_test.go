package released

import (
	"regexp"
	"slices"
	"testing"

	"mars/e2e/internal/rig"
)

// acceptedDifferences lists the values that today's marsadm prints differently on purpose. A changed type, or a list of
// hosts, is never accepted.
var acceptedDifferences = []struct {
	until  string // the last version with the former value
	what   string // regular expression for the beginning of the difference as text
	reason string
}{
	{"f0946ea", `history\.resources\[\w+]\.events\[\w+ (host. ){2,}role-changed.*] is missing`,
		"each of several primaries has an event of its own"},

	{"a87efb3", `status\[(split|forks)]\.resources\[\w+]\.split_brain has another value`,
		"the list lacked the third member, whose data had diverged, too"},
	{"a87efb3", `view\.resources\[forks .*]\.split_brain\.(hosts|diverging_bytes) has another value`,
		"of three sides, the two named ones include that of the primary"},
	{"a87efb3", `(status|why)\[forks]\.(problems|reasons)\[[^]]*]\.(action_host|waits_for|next_command|link|value|since_seconds) has another value`,
		"the advice left out one of the two losing sides, which now has the first entry"},
	{"a87efb3", `tree\.links\[.*]\.writer has another value: released "marsadm for ",`,
		"the words ended with an empty name"},

	{"9cf02c3", `%(cstate|dstate|state|status)\[.* released "NYI `,
		"these views were stubs"},
	{"9cf02c3", `%.*\.value_bool has another value: released null, today 0$`,
		"yes-or-no views print 0 instead of nothing, as in the original and since 0.2"},
	{"9cf02c3", `%(replinfo|syncinfo)(-1and1)?\[.* released null,`,
		"progress lines also appear when nothing is left, as in the original and since 0.2"},
	{"9cf02c3", `%outdated-flags(-1and1)?\[.* released "\[`,
		"the letters have no brackets, as in the original and since 0.2"},
	{"9cf02c3", `%(replay-basenr|(replay|fetch|work)-logcount)\[`,
		"logs count from number 0 while a version link has that number, as in the original and since 0.2"},
	{"9cf02c3", `(%1and1|%replinfo-1and1|view-1and1\.values)\[(split|forks)]`,
		"the range of logs ends with the last fetched one, as since 0.2"},
	{"9cf02c3", `%device-completion-age\[.* today 0$`,
		"without any request, the age was the time since 1970"},
	{"9cf02c3", `view\.node\.total_space_bytes has another value`,
		"the total included reserved blocks, which logs cannot use"},
	{"9cf02c3", `check\.problems\[(split|forks) #2] is missing: .*err-splitbrain-detected`,
		"check listed a split brain twice"},
	{"9cf02c3", `why\[(split|forks)]\.reasons\[]\.waits_for has another value: released "a decision `,
		"the key names a host or is empty, as since 0.2"},
	{"9cf02c3", `why\[lagging]\.reasons\[]\.(link|value|since_seconds|waits_for|next_command) has another value`,
		"the primary said that all was well while its replicas were paused"},
	{"9cf02c3", `(%((fetch|replay|work|writeback|summary)-[a-z0-9-]+|default(-resource)?|(diskstate|outdated-flags)(-1and1)?|flags|status-line)|view-fetch-percent\.values)\[forks]|` +
		`(why\[forks]|view\.resources\[forks .*])\.(disk_state|flags|fetch\.|replay\.)|check\.measures\[forks_(fetch_rest|lag)]`,
		"a member counted the logs of other sides as its own, and so was up to date on a losing side"},
	{"9cf02c3", `%((fetch|replay|work)-(pos|size|vector)|summary-vector)\[split]|view\.resources\[split .*]\.(fetch|replay)\.(position|size)_bytes`,
		"the forced primary counted the part of the old log that it has never replayed"},
}

// isAccepted reports whether a difference from the first of the versions is on purpose.
func isAccepted(d difference, versions []string) bool {
	if d.kind == otherType || d.kind == noNode {
		return false
	}
	for _, a := range acceptedDifferences {
		if slices.Contains(versions, a.until) && regexp.MustCompile("^(?:"+a.what+")").MatchString(d.String()) {
			return true
		}
	}
	return false
}

// TestIsAccepted: an accepted difference covers neither a later version, nor another type or a list of hosts.
func TestIsAccepted(t *testing.T) {
	for _, c := range []struct {
		kind     string
		versions []string
		want     bool
	}{{differs, rig.Released, true}, {differs, rig.Released[1:], false}, {otherType, rig.Released, false}, {noNode, rig.Released, false}} {
		if got := isAccepted(difference{path: "%replay-basenr[healthy].value_count", kind: c.kind}, c.versions); got != c.want {
			t.Errorf("%s, compared with %s: accepted %v, want %v", c.kind, c.versions[0], got, c.want)
		}
	}
}
