package cli

import (
	"slices"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/sys/lists"
)

// repetition tells what a second value of an option means.
type repetition int

const (
	once     repetition = iota // it is ambiguous; see checkRepeated
	replaces                   // an alias or a wrapper script has set the first one
	addsUp                     // the values form a comma list
)

// option describes an option for the parser, the help and the completion.
type option struct {
	name     string
	alias    string // another long name
	short    string
	value    string // as shown in the help; empty if it takes none
	implied  string // the value if none follows after '='; empty if one is needed
	help     string
	repeated repetition
	nonEmpty bool
	secret   bool // the event log does not get its value, which can be a reference; see resolveSecrets
	// strict is set if a command could do more than the user wants by ignoring the option. A command that changes something
	// then refuses it instead. This would break scripts for an option that a release has ignored.
	strict   bool
	complete completion

	parse func(text string, before any) (any, error)
}

// typedOption is an option with the type of its value. It is declared next to the commands that list it in
// verb.options.
type typedOption[T any] struct {
	option
	standard T
}

func newOption[T any](standard T, parse func(string) (T, error), o option) *typedOption[T] {
	o.parse = func(text string, _ any) (any, error) { return parse(text) }
	return &typedOption[T]{o, standard}
}

func switchOption(o option) *typedOption[bool] {
	return newOption(false, func(string) (bool, error) { return true, nil }, o)
}

func textOption(o option) *typedOption[string] {
	return newOption("", func(text string) (string, error) { return text, nil }, o)
}

// spanOption returns an option for a duration, which can be given as a number of units.
func spanOption(standard, unit time.Duration, o option) *typedOption[time.Duration] {
	return newOption(standard, func(text string) (time.Duration, error) { return input.SpanIn(text, unit) }, o)
}

// levelOption returns an option for a number that each use without a value raises.
func levelOption(o option) *typedOption[int] {
	o.parse = func(text string, before any) (any, error) {
		if level, _ := before.(int); text == o.implied {
			return level + 1, nil
		}
		return parseLevel(text)
	}
	return &typedOption[int]{option: o}
}

// optionValues has the parsed values of the options that were given, by name.
type optionValues map[string]any

// valueSource is a session or a job.
type valueSource interface{ values() optionValues }

func (v optionValues) values() optionValues { return v }
func (s *session) values() optionValues     { return s.opt.given }

// of returns the value of the option, or its default. A session has only the values that its command has declared.
func (o *typedOption[T]) of(s valueSource) T {
	if value, ok := s.values()[o.name]; ok {
		return value.(T)
	}
	return o.standard
}

// ifGiven returns the value of the option; nil if the command line does not have it.
func (o *typedOption[T]) ifGiven(s valueSource) *T {
	if !o.given(s) {
		return nil
	}
	return new(o.of(s))
}

// given reports whether the command line has the option.
func (o *option) given(s valueSource) bool {
	_, ok := s.values()[o.name]
	return ok
}

// withHelp returns the option with the help that it has in one command.
func (o *option) withHelp(help string) *option {
	own := *o
	own.help = help
	return &own
}

// withValue returns the option with another word for its value.
func (o *option) withValue(value string) *option {
	own := *o
	own.value = value
	return &own
}

// String returns the option as the help shows it.
func (o *option) String() string {
	switch {
	case o.value == "":
		return "--" + o.name
	case o.implied != "":
		return "--" + o.name + "[=" + o.value + "]"
	}
	return "--" + o.name + "=" + o.value
}

func (o *option) needsValue() bool { return o.value != "" && o.implied == "" }

type optionList []*option

// optionGroup is one option of any type, or a list of them.
type optionGroup interface{ list() optionList }

func (o *option) list() optionList    { return optionList{o} }
func (l optionList) list() optionList { return l }

// uses returns a list of options.
func uses(groups ...optionGroup) optionList {
	return slices.Concat(lists.Map(groups, optionGroup.list)...)
}

func (l optionList) first(matches func(*option) bool) *option {
	if i := slices.IndexFunc(l, matches); i >= 0 {
		return l[i]
	}
	return nil
}

// find returns the option with a long name, or nil.
func (l optionList) find(name string) *option {
	return l.first(func(o *option) bool { return name != "" && (o.name == name || o.alias == name) })
}

// firstGiven returns the first of the options that the command line has, or nil.
func (l optionList) firstGiven(s valueSource) *option {
	return l.first(func(o *option) bool { return o.given(s) })
}

// set parses one use of an option.
func (v optionValues) set(o *option, text string) error {
	value, err := o.parse(text, v[o.name])
	if err != nil {
		return refusal.Usage("invalid argument %q for \"--%s\" flag: %v", text, o.name, err)
	}
	v[o.name] = value
	return nil
}
