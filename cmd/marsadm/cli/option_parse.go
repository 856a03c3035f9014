package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/sys/lists"
)

// allOptions returns the global options and those of all commands, each name once.
func allOptions() optionList {
	all := slices.Clone(globalOptions)
	for _, v := range allVerbs() {
		for _, o := range v.ownOptions() {
			if all.find(o.name) == nil {
				all = append(all, o)
			}
		}
	}
	return all
}

// findOption returns an option of any command, because an option can come before its command. So options of one name
// must agree in the form of their value.
func findOption(name string) *option {
	if o := globalOptions.find(name); o != nil {
		return o
	}
	for _, v := range allVerbs() {
		if o := v.options.find(name); o != nil {
			return o
		}
	}
	return uses(optParallel, ignoredOptions).find(name)
}

// parseOptions parses all options of a command line, also those without an effect: the Pacemaker agent checks a value of
// --max-loss with the command version.
func parseOptions(n normalised) (optionValues, error) {
	values := optionValues{}
	if len(n.peerIPs) > 0 {
		values[optHostIP.name] = n.peerIPs
	}
	for _, arg := range n.args {
		arg, isOption := strings.CutPrefix(arg, "--")
		if !isOption {
			break
		}
		name, text, hasValue := strings.Cut(arg, "=")
		o := findOption(name)
		if !hasValue {
			text = o.implied
		}
		if err := values.set(o, text); err != nil {
			return values, err
		}
	}
	return values, nil
}

// ownOptions returns the options that a command has beside the global ones.
func (v *verb) ownOptions() optionList {
	if v.each != nil && !v.single {
		return uses(v.options, optParallel)
	}
	return v.options
}

// optionsFor returns the name and the options of the form of a command that its words choose.
func (v *verb) optionsFor(words []string) (string, optionList) {
	i := slices.IndexFunc(v.forms, func(f form) bool { return len(words) > 0 && f.word == words[0] })
	if i < 0 {
		return v.name, v.ownOptions()
	}
	ofForm := lists.Filter(v.ownOptions(), func(o *option) bool {
		takes := func(f form) bool { return f.options.find(o.name) != nil }
		return takes(v.forms[i]) || !slices.ContainsFunc(v.forms, takes)
	})
	return v.name + " " + words[0], ofForm
}

// keepDeclared deletes the values of options that the command has not declared, and returns a warning for each.
func (v *verb) keepDeclared(values optionValues, words []string) (warnings []string, err error) {
	command, own := v.optionsFor(words)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch o := cmp.Or(own.find(name), globalOptions.find(name)); {
		case o == nil && findOption(name).strict && (v.changes() || v.writesFiles):
			return nil, &refusal.UsageError{Reason: fmt.Sprintf("%s does not take --%s", command, name),
				Hint: "marsadm help " + v.name + " lists its options"}
		case o == nil:
			delete(values, name)
			warnings = append(warnings, fmt.Sprintf("--%s has no effect on %s", name, command))
		case o.nonEmpty && values[name] == "":
			return nil, &refusal.UsageError{Reason: fmt.Sprintf("%s: --%s is empty", v.name, name),
				Hint: "an unset variable in a script, perhaps"}
		}
	}
	return warnings, nil
}
