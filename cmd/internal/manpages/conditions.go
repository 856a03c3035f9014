package main

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"mars/cluster/status"
)

// conditions returns docs/reference/CONDITIONS.md: everything that `marsadm why` and `marsadm check` can find.
func conditions() string {
	var b strings.Builder
	b.WriteString(`# Conditions

` + generatedMarker + ` from status.Conditions -->

` + "`marsadm why RES`" + ` and ` + "`marsadm check`" + ` can report these conditions. They print the most urgent one first.
JSON output has the name in ` + "`condition`" + `.

Words in capitals stand for names, numbers and quoted errors. RES is the resource, HOST is the node that the report is
about, and MEMBER is any member of the resource. Where a message has several wordings, the table sums them up.

"The action" is the command in the column "action", and the column "on" names the node on which you run it. Where the
table says "varies", marsadm chooses the action or the node by the cause, and prints both.

The severity OK only explains a state. The table shows the lowest severity of each condition. An unreachable node, a lag
and a lack of space become critical at the limits of ` + "`marsadm check`" + `.

| name | severity | problem | effect | action | on |
|---|---|---|---|---|---|
`)
	for _, c := range status.Conditions {
		action := c.Action
		if action != "" && action != "{command}" {
			action = "`" + placeholders(c.Name, strings.ReplaceAll(action, "|", `\|`)) + "`"
		} else if action != "" {
			action = varies
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", c.Name, c.Severity,
			placeholders(c.Name, c.Problem), placeholders(c.Name, c.Effect), action, placeholders(c.Name, c.On))
	}
	return b.String()
}

// varies stands for an action or a host that marsadm chooses by the cause.
const varies = "varies"

var (
	placeholder = regexp.MustCompile(`\{\w+\}`)
	// addition matches a word with the placeholders for optional details after it.
	addition = regexp.MustCompile(`(\S)(\{(reason|hint|remaining|unfetched|others|choice|use|value|reserve|escape|live|` +
		`alone|look|progress|states)\})+`)
)

// placeholders returns a text of a condition as the page shows it. It omits optional details, spells out the
// placeholders that are in spelledOut, and writes the others in capitals: {host} as HOST.
func placeholders(condition, s string) string {
	if s == "{at}" {
		return varies
	}
	s = strings.ReplaceAll(s, "is {log}", "is newer than its disk") // LOG would read as the name of a log
	return placeholder.ReplaceAllStringFunc(addition.ReplaceAllString(s, "$1"), func(name string) string {
		word := strings.Trim(name, "{}")
		return cmp.Or(spelledOut[condition+" "+word], spelledOut[word], strings.ToUpper(word))
	})
}
