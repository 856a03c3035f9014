package adm

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/cli/macro"
	"mars/internal/format/input"
)

// arity tells whether an option takes a value.
type arity int

const (
	noValue arity = iota
	oneValue
	optionalValue // only as --option=VALUE
)

// option is one global option.
type option struct {
	name  string
	arity arity
	value string // as shown in the help
	help  string
	// samples are values that shell completion offers.
	samples []string
	// ignored options are accepted for scripts of the original, and have no effect.
	ignored bool
	// only lists the commands that accept the option; nil: all do.
	only []string
}

// withTarget has the commands that take the target of an archive.
var withTarget = []string{"backup", "set-archive", "restore", "archive"}

var globalOptions = []option{
	{name: "root", arity: oneValue, value: "DIR", help: "root of the symlink tree (MARS_ROOT, /mars)"},
	{name: "node", arity: oneValue, value: "NAME", help: "name of this node (MARS_NODE, the host name)"},
	{name: "secret", arity: oneValue, value: "FILE", help: "file with the cluster secret (MARS_SECRET, /etc/mars/secret)"},
	{name: "host", arity: oneValue, value: "NAME", help: "act on behalf of that host"},
	{name: "ip", arity: oneValue, value: "ADDR[:PORT]", help: "address of this node (--ip-PEER=ADDR: of a peer)"},
	{name: "timeout", arity: oneValue, value: "SECONDS", samples: []string{"10", "60", "600"}, help: "how long a command may wait (600)"},
	{name: "window", arity: oneValue, value: "SECONDS", samples: []string{"10", "60"},
		help: "a node that was silent for longer counts as unreachable (60)"},
	{name: "threshold", arity: oneValue, value: "SIZE", samples: []string{"4096", "1M", "10M"},
		help: "amounts below this are not worth a hint (10M)"},
	{name: "stuck-seconds", arity: oneValue, value: "SECONDS", samples: []string{"3600"},
		help: "without progress for this long is stuck (3600)"},
	{name: "keep-backup-hours", arity: oneValue, value: "HOURS", samples: []string{"24", "168"},
		help: "age of leftovers that cron removes (168)"},
	{name: "thresh-logfiles", arity: oneValue, value: "N", samples: []string{"10"},
		help: "from this many logs on only big ones are rotated (10)"},
	{name: "thresh-logsize", arity: oneValue, value: "GB", samples: []string{"5"}, help: "what is a big log (5)"},
	{name: "force", arity: noValue, help: "skip the checks that may be skipped (-f)"},
	{name: "dry-run", arity: noValue, help: "print what would be written, change nothing (-d)"},
	{name: "verbose", arity: optionalValue, value: "N", samples: []string{"0", "1", "2"}, help: "say more (-v)"},
	{name: "no-wait", arity: noValue, help: "do not wait for marsd to carry the request out"},
	{name: "live", arity: noValue, only: []string{"primary", "move", "evacuate"},
		help: "primary, move, evacuate: hand the role over while the device is open"},
	{name: "max-pause", arity: oneValue, value: "SPAN", samples: []string{"1s", "10s"}, only: []string{"primary", "move", "evacuate"},
		help: "with --live: how long requests may wait (2s)"},
	{name: "migrate", arity: noValue, only: []string{"open-device"}, help: "open-device: as the successor of the present user"},
	{name: "ignore-sync", arity: noValue, help: "primary: other members need not have finished their sync"},
	{name: "max-loss", arity: oneValue, value: "SECONDS", samples: []string{"0", "10s", "1m"},
		help: "failover: refuse if the known loss spans a longer time (no limit)"},
	{name: "admit-clients", arity: noValue, help: "failover: the NBD clients of the old primary are stopped, so admit their addresses",
		only: []string{"failover"}},
	{name: "keep-content", arity: noValue, help: "resize: the new part keeps what the disk of the primary has there, " +
		"and the other members copy it; rewind: end an interrupted one as it is"},
	{name: "from-resource", arity: oneValue, value: "OTHER",
		help: "add-volume: this resource becomes the volume, without a copy", only: []string{"add-volume"}},
	{name: "size", arity: oneValue, value: "SIZE", samples: []string{"1G", "20G"},
		help: "create-resource, add-volume: make disks of this size in pools",
		only: []string{"create-resource", "add-volume"}},
	{name: "copies", arity: oneValue, value: "N", samples: []string{"2", "3"},
		help: "create-resource, restore, clone: number of replicas (as many as --on names, else 2)",
		only: []string{"create-resource", "restore", "clone"}},
	{name: "pool", arity: oneValue, value: "POOL",
		help: "create-resource, join-resource, move, evacuate, set-copies, restore, clone: use pools of this name",
		only: []string{"create-resource", "join-resource", "move", "evacuate", "set-copies", "restore", "clone"}},
	{name: "on", arity: oneValue, value: "HOST,HOST...",
		help: "create-resource, restore, clone: these nodes get a replica; the first one becomes primary",
		only: []string{"create-resource", "restore", "clone"}},
	{name: "spread", arity: oneValue, value: "LABEL", samples: []string{"site"},
		help: "create-resource, set-copies, restore, clone: the pools of the replicas differ in this label",
		only: []string{"create-resource", "set-copies", "restore", "clone"}},
	{name: "replace-after", arity: oneValue, value: "SPAN", samples: []string{"0", "30m"},
		help: "create-resource, set-copies: replace a copy that is away for so long (never)", only: []string{"create-resource", "set-copies"}},
	{name: "lift", arity: noValue, help: "evacuate: move nothing, and let the node get new replicas again", only: []string{"evacuate"}},
	{name: "full", arity: noValue, help: "invalidate: compare everything, also what cannot differ"},
	{name: "writable", arity: noValue, help: "snapshot, archive: it takes writes, which never reach the resource",
		only: []string{"snapshot", "rehearse", "archive"}},
	{name: "repair", arity: noValue, help: "verify: write the content of the majority to the ranges that differ", only: []string{"verify"}},
	{name: "kept", arity: oneValue, value: "NUMBER",
		help: "verify --from HOST: write the sectors of that host that this repair has overwritten", only: []string{"verify"}},
	{name: "at", arity: oneValue, value: "MOMENT", samples: moments,
		help: "snapshot, clone, restore, archive: of this moment of the past: 10:42, 15m, a mark, a log position",
		only: []string{"snapshot", "clone", "restore", "archive"}},
	{name: "from", arity: oneValue, value: "MOMENT", samples: moments,
		help: "bisect: a moment at which the command succeeds (the oldest one); verify --repair: the host with the right copy",
		only: []string{"bisect", "verify"}},
	{name: "to", arity: oneValue, value: "MOMENT", samples: moments,
		help: "rewind: the moment that becomes the present; bisect: one at which the command fails (now)",
		only: []string{"rewind", "bisect"}},
	{name: "daily", arity: oneValue, value: "DAYS", samples: []string{"7", "30"},
		help: "set-retention, set-archive, archive: also keep one point of each of so many days (0)", only: []string{"set-retention", "set-archive", "archive"}},
	{name: "max-size", arity: oneValue, value: "SIZE", samples: []string{"10G", "200G"},
		help: "set-retention: the most space that the past may take (no limit)", only: []string{"set-retention"}},
	{name: "key", arity: oneValue, value: "FILE", help: "backup, set-archive, restore, archive: a key of archive key", only: withTarget},
	{name: "no-encryption", arity: noValue, help: "backup, set-archive: write to a bucket without a key", only: withTarget},
	{name: "credentials", arity: oneValue, value: "FILE", help: "the variables AWS_* for a bucket (the environment)", only: withTarget},
	{name: "lock", arity: oneValue, value: "SPAN", samples: []string{"30d"},
		help: "set-archive: nobody can delete a moment from the bucket for so long", only: []string{"set-archive"}},
	{name: "interval", arity: oneValue, value: "SPAN", samples: []string{"10s", "1m"},
		help: "set-archive: time between two uploads (10s)", only: []string{"set-archive"}},
	{name: "resource", arity: oneValue, value: "NAME", help: "restore, archive: one of several in the target", only: []string{"restore", "archive"}},
	{name: "branch", arity: oneValue, value: "NAME", help: "restore, archive: only this branch, or those of this host",
		only: []string{"restore", "archive"}},
	{name: "stored-before", arity: oneValue, value: "TIME", help: "restore, archive: ignore later uploads, after a break-in",
		only: []string{"restore", "archive"}},
	{name: "as", arity: oneValue, value: "RES", help: "restore: make this new resource in the pools", only: []string{"restore"}},
	{name: "read", arity: noValue, help: "archive check: read all data", only: []string{"archive"}},
	{name: "token", arity: oneValue, value: "TOKEN",
		help: "join-cluster: as marsadm invite has printed it; the node then needs no copy of the secret",
		only: []string{"join-cluster"}},
	{name: "backup", arity: oneValue, value: "RES,...", help: "invite: as a backup node that may store these resources",
		only: []string{"invite"}},
	{name: "valid", arity: oneValue, value: "SPAN", samples: []string{"15m", "2h"},
		help: "invite: how long the token is valid (15m)", only: []string{"invite"}},
	{name: "delete", arity: noValue, help: "mark: delete it", only: []string{"mark"}},
	{name: "parallel", arity: optionalValue, value: "N", samples: []string{"0", "2", "4"}, help: "work on several resources at once"},
	{name: "singlestep", arity: noValue, help: "show each batch of links and wait for Enter before it is written"},
	{name: "backup-dir", arity: oneValue, value: "DIR", help: "merge-cluster: write all links of before into a file there"},
	{name: "autoclean", arity: oneValue, value: "DAYS", help: "cron: delete links of hosts that are unknown for so long (0 = never)"},
	{name: "systemd-enable", arity: oneValue, value: "0|1", samples: []string{"0", "1"},
		help: "whether services follow the primary, where they are set up (1)"},
	{name: "json", arity: noValue, help: "JSON for programs (docs/reference/CLI-JSON.md)"},
	{name: "macro", arity: oneValue, value: "TEXT", help: "view: evaluate this text of the macro language"},
	{name: "check-lag", arity: oneValue, value: "WARN:CRIT", help: "check: seconds that a secondary may be behind (300:3600)"},
	{name: "check-rest", arity: oneValue, value: "WARN:CRIT", help: "check: bytes of log that may wait for replay (1G:10G)"},
	{name: "check-silent", arity: oneValue, value: "WARN:CRIT", help: "check: seconds without contact with a host (60:300)"},
	{name: "check-used", arity: oneValue, value: "WARN:CRIT", help: "check: fill level of the tree's filesystem in percent (70:85)"},
	{name: "check-free", arity: oneValue, value: "WARN:CRIT", help: "check: bytes left there (8G:4G, at most 10%:5% of it)"},
	{name: "watch", arity: optionalValue, value: "SECONDS", help: "view, status, history: show it again and again (2); " +
		"join-resource, add-volume, invalidate: show the copy to its end; verify: show the progress"},
	{name: "help", arity: noValue, help: "help for a command (-h)"},
	{name: "version", arity: noValue, help: "version of this program"},

	{name: "no-ssh", arity: noValue, ignored: true},
	{name: "ssh-port", arity: oneValue, ignored: true},
	{name: "ssh-opts", arity: oneValue, ignored: true},
	{name: "logger", arity: oneValue, ignored: true},
	{name: "ignore-deleted-peers", arity: oneValue, ignored: true},
	{name: "max-deletions", arity: oneValue, ignored: true},
	{name: "delete-method", arity: oneValue, ignored: true},
}

var moments = []string{"15m", "1h", "10:42"}

// checkOptions refuses an option that the command does not accept, and a moment that is empty.
func (s *session) checkOptions(v *verb) error {
	for _, o := range globalOptions {
		if o.only != nil && s.opt.given(o.name) && !slices.Contains(o.only, v.name) {
			verbs := strings.Replace(strings.Join(o.only, " and "), " and ", ", ", len(o.only)-2)
			return refusal.Usage("%s: --%s is for %s only", s.Command, o.name, verbs)
		}
	}
	for name, value := range map[string]string{"at": s.opt.at, "from": s.opt.from, "kept": s.opt.kept, "to": s.opt.to,
		"pool": s.opt.pool.name, "spread": s.opt.pool.spread, "key": s.opt.archive.KeyFile,
		"credentials": s.opt.archive.CredentialsFile, "resource": s.opt.archive.Resource, "branch": s.opt.archive.Branch,
		"stored-before": s.opt.archive.StoredBefore} {
		if value == "" && s.opt.given(name) {
			return &refusal.UsageError{Reason: fmt.Sprintf("%s: --%s is empty", s.Command, name),
				Hint: "an unset variable in a script, perhaps"}
		}
	}
	return nil
}

var shortOptions = map[string]string{"f": "force", "d": "dry-run", "v": "verbose", "h": "help"}

func findOption(name string) *option {
	if name == "keep-backups" {
		name = "keep-backup-hours"
	}
	for i := range globalOptions {
		if globalOptions[i].name == name {
			return &globalOptions[i]
		}
	}
	return nil
}

// normalised is a command line in the form that the flag parser gets.
type normalised struct {
	// args are all options as --name or --name=value, then the command, "--" and the words after the command.
	args        []string
	command     string
	words       []string
	peerIPs     map[string]string // --ip-PEER=ADDR
	afterDashes int               // number of words after "--"
}

// normalise turns a command line in the style of the original into the form for the flag parser: options may stand anywhere; blanks
// around '=' inside one word are tolerated; --A_b is --a-b; --ip-PEER has a variable name; `force-CMD` is `--force CMD`; h, v, help and
// version work without dashes; a negative number is a word. An unknown option is an error. It is a pure function.
func normalise(argv []string) (normalised, error) {
	n := normalised{peerIPs: make(map[string]string)}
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
		if opt.arity == oneValue && !hasValue {
			if i++; i >= len(argv) {
				return normalised{}, refusal.Usage("option --%s needs a value: --%s=%s", opt.name, opt.name, opt.value)
			}
			value, hasValue = strings.TrimSpace(argv[i]), true
		}
		if opt.arity == noValue && hasValue {
			return normalised{}, refusal.Usage("option --%s takes no value (got %q)", opt.name, value)
		}
		switch {
		case opt.ignored:
		case hasValue:
			if opts, err = addOption(opts, opt.name, value); err != nil {
				return normalised{}, err
			}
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
		long, ok := shortOptions[name[1:]]
		if !ok {
			return nil, unknownOption(name)
		}
		return findOption(long), nil
	}
	if opt := findOption(input.Key(name[2:])); opt != nil {
		return opt, nil
	}
	if kind, peer, _ := strings.Cut(name[2:], "-"); input.Key(kind) == "ip" && peer != "" {
		if !hasValue || value == "" {
			return nil, refusal.Usage("option %s needs a value: %s=ADDR", name, name)
		}
		if first, given := n.peerIPs[peer]; given && first != value {
			return nil, givenTwice(name[2:])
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
			n.words = []string{n.command}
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
	for _, o := range globalOptions {
		if d := macro.Distance(word, o.name); d < least && !o.ignored {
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

// parseOnOff parses the argument of a command that sets a switch.
func parseOnOff(command, text string) (on bool, err error) {
	if on, err = input.Switch(text); err != nil {
		return false, refusal.Usage("%s: %v", command, err)
	}
	return on, nil
}
