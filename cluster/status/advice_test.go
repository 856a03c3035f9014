package status

import (
	"regexp"
	"strings"
	"testing"

	"mars/cluster/model/message"
)

// A value with the syntax of a shell, and how a command has to show it.
const (
	oddValue  = "/it's; $(two) {res}"
	oddQuoted = `'/it'\''s; $(two) {res}'`
)

// Each value is one quoted word in the action of each condition, and in the commands that its sentences name.
func TestEachConditionQuotesItsValues(t *testing.T) {
	word := regexp.MustCompile(`\{(\w+)\}`)
	unquotedArgument := regexp.MustCompile(`marsadm [^.,;:]*[ =]` + regexp.QuoteMeta(oddValue))
	view := splitCluster("a", "a", nil)
	for _, c := range Conditions {
		var values []string
		for _, match := range word.FindAllStringSubmatch(c.Problem+c.Effect+c.Action, -1) {
			values = append(values, match[1], oddValue)
		}
		f := view.Finding("a", &c, "", values...)
		want := word.ReplaceAllLiteralString(c.Action, oddQuoted)
		if c.Action == "{command}" {
			want = oddValue // see TestAssembledCommandsQuoteTheirValues
		}
		if f.Action != want {
			t.Errorf("%s: the action is %s, want %s", c.Name, f.Action, want)
		}
		for template, got := range map[string]string{c.Problem: f.Problem, c.Effect: f.Effect} {
			if unquotedArgument.MatchString(strings.ReplaceAll(got, oddQuoted, "WORD")) {
				t.Errorf("%s: a command lacks quotes in: %s", c.Name, got)
			}
			if !strings.Contains(template, "marsadm") && strings.Contains(got, oddQuoted) {
				t.Errorf("%s: a sentence without a command has quotes: %s", c.Name, got)
			}
		}
	}
}

func TestAssembledCommandsQuoteTheirValues(t *testing.T) {
	c := splitCluster("a", "a", nil)
	c.Root = oddValue
	c.Tree = links{"resource-r/data-a": oddValue, "ips/ip-b": "fe80::1%x;two"}
	treeAdvice := func(code message.Code) string {
		_, command := message.TreeFaultAdvice(message.Reason{Code: code}.With(message.Path, oddValue))
		return command
	}
	_, showSpace, _ := c.spaceUse("b")
	x := &finder{Context: c, Res: c.Resource(), Host: "a"}
	repairLink, _ := x.repairCommand("link", oddValue)
	for got, want := range map[string]string{
		closeDevice(DeviceReport{MountPoint: oddValue}):  "umount " + oddQuoted,
		closeDevice(DeviceReport{Path: "/a b"}):          "umount '/a b'",
		closeDevice(DeviceReport{Socket: new(oddValue)}): "ss -xp src " + oddQuoted,
		treeAdvice(message.TreeFull):                     "du -xahd1 " + oddQuoted + " | sort -h | tail",
		treeAdvice(message.NoInodes):                     "du --inodes -xd1 " + oddQuoted + " | sort -n | tail",
		showSpace:                                        "df -h " + oddQuoted,
		repairLink:                                       "ln -sfn " + oddQuoted + ` '/it'\''s; $(two) {res}/link'`,
		c.joinWords("a"):                                 oddQuoted,
		c.checkConnection("a", "b").command:              "ping 'fe80::1%x;two'",
	} {
		if got != want {
			t.Errorf("the command is %s, want %s", got, want)
		}
	}
}
