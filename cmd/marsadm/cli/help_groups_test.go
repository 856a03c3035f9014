package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each command is in one group. The last group has those of the original, unless they are main commands or tools.
func TestHelpGroups(t *testing.T) {
	list := helpGroups()
	places := make(map[string][]string)
	for _, g := range list {
		for _, v := range g.verbs {
			places[v.name] = append(places[v.name], g.title)
		}
	}
	last := list[len(list)-1].title
	for _, v := range allVerbs() {
		if len(places[v.name]) != 1 {
			t.Fatalf("%s is in the groups %q, want one", v.name, places[v.name])
		}
		place := places[v.name][0]
		_, isOriginal := original[v.name]
		_, readsOriginal := original[strings.Replace(v.name, "get-", "set-", 1)]
		isAboutMacros := isMacroCommand(v.name) || strings.HasSuffix(v.name, "-macros")
		staysInFront := isMainCommand(v.name) || place == "Tools"
		wantLast := (isOriginal || readsOriginal || isAboutMacros) && !staysInFront
		if (place == last) != wantLast {
			t.Errorf("%s is in the group %q", v.name, place)
		}
	}
	for _, name := range originalCommands() {
		if findVerb(name) == nil {
			t.Errorf("no such command: %s", name)
		}
	}
}

// The overview shows only options that their commands take.
func TestMainTasksParse(t *testing.T) {
	for _, task := range mainTasks {
		for _, name := range regexp.MustCompile(`--([\w-]+)`).FindAllStringSubmatch(task.args+" "+task.purpose, -1) {
			options := slices.Concat(findVerb(task.command).options, globalOptions)
			if !slices.ContainsFunc(options, func(o *option) bool { return o.name == name[1] }) {
				t.Errorf("%s has no option %s", task.command, name[0])
			}
		}
	}
}

// A reader of INSTALL finds each of its commands in the overview.
func TestInstallUsesMainCommands(t *testing.T) {
	page, err := os.ReadFile("../../../docs/start/INSTALL.md")
	must(t, err)
	typed := regexp.MustCompile("(?:# |`)marsadm ([a-z][a-z-]+)").FindAllStringSubmatch(string(page), -1)
	if len(typed) == 0 {
		t.Fatal("the page has no commands")
	}
	for _, m := range typed {
		if !isMainCommand(m[1]) {
			t.Errorf("%s is no main command", m[1])
		}
	}
}
