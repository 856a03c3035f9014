//go:build e2e

package released

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// values has each value of the output of marsadm by its path, such as "status.problems[split-brain hosta].level".
type values map[string]any

// entryKeys are the keys that identify an entry of a list, so that the order and new entries do not matter.
var entryKeys = []string{"resource", "condition", "host", "kind", "path", "label", "key", "name"}

// add adds a decoded JSON value, and all values in it.
func (v values) add(path string, value any) {
	v[path] = value
	switch value := value.(type) {
	case map[string]any:
		for key, inner := range value {
			v.add(path+"."+key, inner)
		}
	case []any:
		for _, entry := range value {
			object, ok := entry.(map[string]any)
			if !ok {
				continue
			}
			var words []string
			for _, key := range entryKeys {
				if word, _ := object[key].(string); word != "" {
					words = append(words, word)
				}
			}
			name := path + "[" + strings.Join(words, " ") + "]"
			for i := 2; v[name] != nil; i++ {
				name = fmt.Sprintf("%s[%s #%d]", path, strings.Join(words, " "), i)
			}
			v.add(name, object)
		}
	}
}

// The kinds of differences.
const (
	isMissing = "is missing"
	otherType = "has another type"
	differs   = "has another value"
	noNode    = "names no single node"
)

// difference is a value on which a script for a released version could fail.
type difference struct {
	path, kind string
	old, today any
}

func (d difference) String() string {
	old, _ := json.Marshal(d.old)
	today, _ := json.Marshal(d.today)
	return fmt.Sprintf("%s %s: released %.400s, today %.400s", d.path, d.kind, old, today)
}

var (
	// hostKey matches the paths of values that name one node, or none.
	hostKey = regexp.MustCompile(`\.(host|node|action_host|waits_for|designated_primary|old_primary|behind_hole)$`)
	// typeOnly matches sentences for people, heartbeats, and the free space of the machine.
	typeOnly = regexp.MustCompile(`\.(text|effect|reason|meaning|message|hint|detail|obstacle)$|\.unmet_wishes\[[^]]*]\.cause$|/(time|answered)]\.value$|rest.space|used_inodes|\.measures\[[^]]*(free|used|space)[^]]*]\.value$`)
	// hostList matches a command for several nodes.
	hostList = regexp.MustCompile(`^on ([^ ,:]+)(, [^ ,:]+)+: `)
	// heartbeatAge matches the paths of ages that each heartbeat resets.
	heartbeatAge = regexp.MustCompile(`news_age|primary_age|%alive-|/(time|answered)]\.age_seconds$`)
	// clockText matches durations and times in a text.
	clockText = regexp.MustCompile(`\d\d:\d\d:\d\d(\.\d+)?`)
)

// compareValues compares today's values with those of a released version, which has run before and after it on the same
// tree. Keys and entries that only today's version has are no difference.
func compareValues(before, today, after values) (list []difference) {
	for _, path := range slices.Sorted(maps.Keys(today)) {
		text, _ := today[path].(string)
		if (strings.ContainsAny(text, " ,") && hostKey.MatchString(path)) || (strings.HasSuffix(path, ".next_command") && hostList.MatchString(text)) {
			list = append(list, difference{path, noNode, before[path], text})
		}
	}
	missing := "" // the last missing path: the values in it are not listed
	for _, path := range slices.Sorted(maps.Keys(before)) {
		old := before[path]
		later, stays := after[path]
		now, ok := today[path]
		switch {
		case !stays, missing != "" && strings.HasPrefix(path, missing+"."):
		case !ok:
			list, missing = append(list, difference{path, isMissing, old, nil}), path
		case old != nil && now != nil && reflect.TypeOf(old) != reflect.TypeOf(now):
			list = append(list, difference{path, otherType, old, now})
		case !sameValue(path, old, now, later) && !typeOnly.MatchString(path) && !rewritten(path, before, after):
			list = append(list, difference{path, differs, old, now})
		}
	}
	return list
}

// rewritten reports whether a path is the age of a link that a daemon has written again between two outputs.
func rewritten(path string, before, after values) bool {
	written := func(v values) float64 {
		now, _ := v["tree.time_seconds"].(float64)
		age, _ := v[path].(float64)
		return now - age
	}
	return strings.HasPrefix(path, "tree.links[") && strings.HasSuffix(path, ".age_seconds") && written(after)-written(before) > 1
}

// sameValue reports whether today's value fits the released ones. A number that changes with time lies
// between them.
func sameValue(path string, before, today, after any) bool {
	switch now := today.(type) {
	case map[string]any:
		return before != nil // its keys have paths of their own
	case []any:
		if old, ok := before.([]any); ok && slices.ContainsFunc(slices.Concat(old, now), isObject) {
			return true // so have its entries
		}
	case float64:
		first, ok1 := before.(float64)
		last, ok2 := after.(float64)
		margin := 0.0
		if strings.HasSuffix(path, "_seconds") || strings.HasSuffix(path, "_lag].value") {
			margin = 1 // views round to seconds
		}
		if now != first && heartbeatAge.MatchString(path) {
			margin = 10
		}
		if ok1 && ok2 {
			return min(first, last)-margin <= now && now <= max(first, last)+margin
		}
	}
	if reflect.DeepEqual(before, today) {
		return true
	}
	text := func(v any) string { return clockText.ReplaceAllString(fmt.Sprintf("%#v", v), "TIME") }
	return text(today) == text(before) || text(today) == text(after)
}

func isObject(v any) bool { _, ok := v.(map[string]any); return ok }

// TestCompareValues is the negative control of the comparison.
func TestCompareValues(t *testing.T) {
	const old = `{"size_bytes": 4096, "age_seconds": 10, "members": ["a", "b"], "primary": "a",
		"problems": [{"condition": "split-brain", "action_host": "a", "text": "two sides"}]}`
	parse := func(text string) values {
		v := values{}
		v.addJSON(t, "status", text)
		return v
	}
	before, after := parse(old), parse(strings.Replace(old, ": 10,", ": 20,", 1))
	for _, c := range []struct{ name, from, to, want string }{
		{"time has passed", ": 10,", ": 15,", ""},
		{"new key", `"primary"`, `"more": 1, "primary"`, ""},
		{"new entry", `[{`, `[{"condition": "lag"}, {`, ""},
		{"entry for a second node", `}]`, `}, {"condition": "split-brain", "action_host": "b"}]`, ""},
		{"other sentence", "two sides", "both have written", ""},
		{"list of hosts", `"action_host": "a"`, `"action_host": "a, b"`, "status.problems[split-brain].action_host " + noNode},
		{"list of hosts in a new entry", `[{`, `[{"host": "a b"}, {`, "status.problems[a b].host " + noNode},
		{"list of hosts in a command", `"primary"`, `"next_command": "on a, b: marsadm up r0", "primary"`, "status.next_command " + noNode},
		{"number as text", "4096", `"4096"`, "status.size_bytes " + otherType},
		{"text as list", `"two sides"`, `["two sides"]`, "status.problems[split-brain].text " + otherType},
		{"other unit of size", "4096", "4", "status.size_bytes " + differs},
		{"other unit of time", ": 10,", ": 15000,", "status.age_seconds " + differs},
		{"shorter list", `["a", "b"]`, `["a"]`, "status.members " + differs},
		{"null", `"primary": "a"`, `"primary": null`, "status.primary " + differs},
		{"renamed key", `"primary"`, `"leader"`, "status.primary " + isMissing},
		{"renamed condition", "split-brain", "fork", "status.problems[split-brain] " + isMissing},
	} {
		got := ""
		if list := compareValues(before, parse(strings.Replace(old, c.from, c.to, 1)), after); len(list) > 0 {
			got = list[0].path + " " + list[0].kind
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// addJSON adds the documents in a text. Several of them count as a list.
func (v values) addJSON(t testing.TB, path, text string) {
	t.Helper()
	var docs []any
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var doc any
		if err := d.Decode(&doc); err != nil {
			t.Fatalf("%s: %v in %.300q", path, err, text)
		}
		docs = append(docs, doc)
	}
	switch len(docs) {
	case 0:
		t.Fatalf("%s prints no document", path)
	case 1:
		v.add(path, docs[0])
	default:
		v.add(path, docs)
	}
}
