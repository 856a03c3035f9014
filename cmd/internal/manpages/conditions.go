package main

import (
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
Words in capitals stand for names and numbers. JSON output has the name in ` + "`condition`" + `.
Where the table says "varies", the command chooses the action or the host by the cause, and prints both.

The severity OK only explains a state. The table shows the lowest severity of each condition. An unreachable node, a lag
and a lack of space become critical at the limits of ` + "`marsadm check`" + `.

| name | severity | problem | effect | action | on |
|---|---|---|---|---|---|
`)
	for _, c := range status.Conditions {
		action := c.Action
		if action != "" && action != "{command}" {
			action = "`" + placeholders(strings.ReplaceAll(action, "|", `\|`)) + "`"
		} else if action != "" {
			action = varies
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n",
			c.Name, c.Severity, placeholders(c.Problem), placeholders(c.Effect), action, placeholders(c.On))
	}
	return b.String()
}

// varies stands for an action or a host that marsadm chooses by the cause.
const varies = "varies"

var (
	placeholder = regexp.MustCompile(`\{\w+\}`)
	// addition matches a word with the placeholders for optional details after it.
	addition = regexp.MustCompile(`(\S)(\{(reason|hint|remaining|others|takeover|choice|use|value|reserve|escape|live)\})+`)
)

// placeholders writes {host} as HOST, and omits optional details.
func placeholders(s string) string {
	if s == "{at}" {
		return varies
	}
	s = strings.ReplaceAll(s, "is {log}", "is newer than its disk") // LOG would read as the name of a log
	return placeholder.ReplaceAllStringFunc(addition.ReplaceAllString(s, "$1"), func(name string) string {
		return strings.ToUpper(strings.Trim(name, "{}"))
	})
}
