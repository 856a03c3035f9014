package cli

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
)

// normalised is a command line in its canonical form.
type normalised struct {
	// args are all options as --name or --name=value, then the command, "--" and the words after the command.
	args        []string
	command     string
	words       []string
	peerIPs     map[string]string // --ip-PEER=ADDR
	twice       map[string]string // the last value of each option that takes one and has got several
	afterDashes int               // number of words after "--"
}

// normalise turns a command line in the style of the original into the canonical form: options may stand anywhere; blanks
// around '=' inside one word are tolerated; --A_b is --a-b; --ip-PEER has a variable name; `force-CMD` is `--force CMD`; h, v, help and
// version work without dashes; a negative number is a word. An unknown option is an error. It is a pure function.
func normalise(argv []string) (normalised, error) {
	n := normalised{peerIPs: make(map[string]string), twice: make(map[string]string)}
	var opts []string
	for i := 0; i < len(argv); i++ {
		word := argv[i]
		if word == "--" {
			n.words, n.afterDashes = append(n.words, argv[i+1:]...), len(argv[i+1:])
			break
		}
		if len(word) < 2 || word[0] != '-' || isNumber(word[1:]) {
			n.words = append(n.words, word)
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimSpace(word), "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		opt, err := n.lookup(name, value, hasValue)
		if err != nil {
			return normalised{}, err
		}
		if opt == nil {
			continue // --ip-PEER
		}
		if opt.needsValue() && !hasValue {
			i++
			if i >= len(argv) {
				return normalised{}, refusal.Usage("option --%s needs a value: --%s=%s", opt.name, opt.name, opt.value)
			}
			value, hasValue = strings.TrimSpace(argv[i]), true
		}
		if opt.value == "" && hasValue {
			return normalised{}, refusal.Usage("option --%s takes no value (got %q)", opt.name, value)
		}
		switch {
		case hasValue:
			opts = n.addOption(opts, opt, value)
		default:
			opts = append(opts, "--"+opt.name)
		}
	}
	if len(n.words) > 0 && strings.TrimSpace(n.words[0]) == "" {
		return normalised{}, &refusal.UsageError{Reason: "the command word is empty",
			Hint: "an unset variable in a script, perhaps; marsadm help lists the commands"}
	}
	n = n.finish(opts)
	if strings.HasPrefix(n.command, "-") {
		return normalised{}, refusal.Usage("unknown command %q", n.command)
	}
	return n, nil
}

// lookup finds the option called name, dashes included. For --ip-PEER it stores the address and returns nil.
func (n *normalised) lookup(name, value string, hasValue bool) (*option, error) {
	if !strings.HasPrefix(name, "--") {
		if opt := globalOptions.first(func(o *option) bool { return o.short != "" && o.short == name[1:] }); opt != nil {
			return opt, nil
		}
		return nil, unknownOption(name)
	}
	if opt := findOption(input.Key(name[2:])); opt != nil {
		return opt, nil
	}
	if kind, peer, _ := strings.Cut(name[2:], "-"); input.Key(kind) == "ip" && peer != "" {
		if !hasValue || value == "" {
			return nil, refusal.Usage("option %s needs a value: %s=ADDR", name, name)
		}
		if first, given := n.peerIPs[peer]; given && first != value {
			n.twice["ip-"+peer] = value
		}
		n.peerIPs[peer] = value
		return nil, nil
	}
	return nil, unknownOption(name)
}

// finish separates the command from its words, and fills args.
func (n normalised) finish(opts []string) normalised {
	if len(n.words) > 0 {
		n.command, n.words = n.words[0], n.words[1:]
	}
	if cmd, ok := strings.CutPrefix(n.command, "force-"); ok && cmd != "" {
		n.command = cmd
		opts = append(opts, "--force")
	}
	if alias, ok := map[string]string{"h": "help", "v": "version"}[n.command]; ok {
		n.command = alias
	}
	asked := func(o string) bool { return o == "--help" || o == "--version" }
	if i := slices.IndexFunc(opts, asked); i >= 0 {
		word := strings.TrimPrefix(opts[i], "--")
		switch {
		case word == "version":
			n.words = nil
		case n.command != "" && n.command != word:
			n.words, n.peerIPs = []string{n.command}, nil
			opts = slices.DeleteFunc(opts, func(o string) bool { return globalOptions.find(o[2:]) == nil }) // they are meant for that command
		}
		n.command, opts = word, slices.DeleteFunc(opts, asked)
	}
	n.args = opts
	if n.command != "" {
		n.args = append(n.args, n.command, "--")
		n.args = append(n.args, n.words...)
	}
	return n
}

func unknownOption(name string) error {
	word := strings.TrimLeft(name, "-")
	best, least := "", min(4, max(2, len(word)/2)) // a short word is similar to many others
	for _, o := range allOptions() {
		if d := input.Distance(word, o.name); d < least {
			best, least = o.name, d
		}
	}
	e := &refusal.UsageError{Reason: fmt.Sprintf("unknown option %s", name), Hint: "see marsadm help --verbose"}
	if best != "" {
		e.Hint = "did you mean --" + best + "?"
	}
	return e
}

func isNumber(s string) bool {
	for _, r := range s {
		if r < '0' || r > '9' {
			return false
		}
	}
	return s != ""
}
