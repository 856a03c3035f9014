package cli

import (
	"cmp"
	"fmt"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
)

var defaults = control.DefaultOptions()

var (
	optRoot = textOption(option{name: "root", value: "DIR", repeated: replaces, complete: directories,
		help: "root of the symlink tree (MARS_ROOT, /mars)"})
	optNode = textOption(option{name: "node", value: "NAME", repeated: replaces, complete: hostNames,
		help: "name of this node (MARS_NODE, the host name)"})
	optSecret = textOption(option{name: "secret", value: "FILE", repeated: replaces, complete: files,
		help: "file with the cluster secret (MARS_SECRET, /etc/mars/secret)"})
	optHost    = textOption(option{name: "host", value: "NAME", complete: hostNames, help: "act on behalf of that host"})
	optTimeout = spanOption(defaults.Timeout, time.Second, option{name: "timeout", value: "SECONDS", repeated: replaces,
		complete: offer("10", "60", "600"), help: "how long a command may wait (600)"})
	optWindow = spanOption(defaults.Window, time.Second, option{name: "window", value: "SECONDS", repeated: replaces,
		complete: offer("10", "60"), help: "a node counts as unreachable after this long without contact (60)"})
	optForce = levelOption(option{name: "force", short: "f", help: "skip the checks that may be skipped; implies --yes (-f)"})
	optYes   = switchOption(option{name: "yes", short: "y",
		help: "consent to a loss of data that the command would cause as a side effect, and to a stale result (-y, MARS_YES=1)"})
	optDryRun = switchOption(option{name: "dry-run", short: "d",
		help: "report effects and data loss, but change nothing; in a script or with --verbose, also print each link (-d)"})
	optVerbose = levelOption(option{name: "verbose", short: "v", value: "N", implied: "+1", repeated: replaces,
		complete: offer("0", "1", "2"), help: "print more detail (-v)"})
	optNoWait     = switchOption(option{name: "no-wait", help: "do not wait for marsd to carry the request out"})
	optSinglestep = switchOption(option{name: "singlestep", help: "show each batch of links and wait for Enter before it is written"})
	optSystemd    = newOption(1, parseLevel, option{name: "systemd-enable", value: "0|1", repeated: replaces, complete: offer("0", "1"),
		help: "whether services follow the primary, where they are set up (1)"})
	optJSON = switchOption(option{name: "json", help: "print JSON for programs (docs/reference/CLI-JSON.md)"})
)

// globalOptions set up the session in which any command runs.
var globalOptions = uses(optRoot, optNode, optSecret, optHost, optTimeout, optWindow, optForce, optYes, optDryRun, optVerbose,
	optNoWait, optSinglestep, optSystemd, optJSON,
	switchOption(option{name: "help", short: "h", help: "help for a command (-h)"}),
	switchOption(option{name: "version", help: "version of this program"}))

// optParallel belongs to each command that works on a list of resources one by one. A negative value means all at once.
var optParallel = newOption(0, parseWorkers, option{name: "parallel", value: "N", implied: "0", repeated: replaces,
	complete: offer("0", "2", "4"), help: "work on several resources at once"})

// ignoredOptions belong to no command. They are accepted for scripts of the original.
var ignoredOptions = uses(switchOption(option{name: "no-ssh"}), ignored("ssh-port"), ignored("ssh-opts"), ignored("logger"),
	ignored("ignore-deleted-peers"), ignored("max-deletions"), ignored("delete-method"))

func ignored(name string) optionGroup {
	return textOption(option{name: name, value: "VALUE", repeated: replaces})
}

// options are the values of the options of one command line. The global ones have fields.
type options struct {
	root, node, secret, host string
	timeout, window          time.Duration
	force, verbose           int
	yes, dryRun, noWait      bool
	singlestep, json         bool
	systemd                  int // 0: off, 1: where it is set up

	given       optionValues
	watch       time.Duration // the command repeats its output; 0: no
	afterDashes int           // see normalised
}

func newOptions(v optionValues) *options {
	return &options{
		root: optRoot.of(v), node: optNode.of(v), secret: optSecret.of(v), host: optHost.of(v),
		timeout: optTimeout.of(v), window: optWindow.of(v), force: optForce.of(v), verbose: optVerbose.of(v),
		yes: optYes.of(v), dryRun: optDryRun.of(v), noWait: optNoWait.of(v), singlestep: optSinglestep.of(v), json: optJSON.of(v),
		systemd: optSystemd.of(v), given: v, watch: watchInterval(v),
	}
}

// readConsent lets the variable MARS_YES count as --yes.
func (o *options) readConsent(getenv func(string) string) error {
	text := getenv("MARS_YES")
	if text == "" {
		return nil
	}
	consents, err := input.Switch(text)
	if err != nil {
		return refusal.Usage("MARS_YES: %v", err)
	}
	o.yes = o.yes || consents
	return nil
}

// common returns the options that all operations have.
func (o *options) common() control.Options {
	c := defaults
	c.Root = o.root
	c.Node = o.node
	c.Host = o.host
	c.Secret = o.secret
	c.Force = o.force > 0
	c.Yes = o.yes
	c.DryRun = o.dryRun
	c.NoWait = o.noWait
	c.NoServices = o.systemd == 0
	c.Timeout = o.timeout
	c.Window = o.window
	return c
}

// parseGigabytes reads a size. A number alone counts in GB.
func parseGigabytes(v string) (int64, error) {
	if n, ok := input.Number(v); ok {
		return int64(min(n*1e9, input.MaxSize)), nil
	}
	return input.Size(v, input.BinaryAndDecimal)
}

func parseLevel(v string) (int, error) {
	n, err := input.Count(v)
	if err != nil {
		return 0, fmt.Errorf("%q is not a level of detail (0, 1, 2)", v)
	}
	return n, nil
}

// parseWorkers reads the value of --parallel. 0 means no limit, and is returned as -1.
func parseWorkers(v string) (int, error) {
	n, err := input.Count(v)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number of workers (0 = no limit)", v)
	}
	return cmp.Or(n, -1), nil
}

// parseSize reads a number of bytes with a unit: k m g t p count in thousands,
// K M G T P in 1024s. It must be a multiple of 4096.
func parseSize(s string) (int64, error) {
	n, err := input.Size(s, input.BinaryAndDecimal)
	if err != nil {
		return 0, err
	}
	if n%rules.PageSize != 0 {
		return 0, fmt.Errorf("size %s = %d bytes is not a multiple of %d; %d and %d are",
			s, n, rules.PageSize, n-n%rules.PageSize, n-n%rules.PageSize+rules.PageSize)
	}
	return n, nil
}
