package adm

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/status"
	"mars/internal/format/input"
)

// options are the values of the global options.
type options struct {
	root, node, secret   string
	token, backup, valid string
	host, ip             string
	peerIPs              map[string]string
	timeout, window      time.Duration
	stuck, keepBackups   time.Duration
	threshold            int64
	threshLogfiles       int
	threshLogsize        int64
	force                int
	dryRun               bool
	verbose              int
	noWait               bool
	admitClients         bool
	maxLoss              *time.Duration
	ignoreSync           bool
	live, migrate        bool
	maxPause             time.Duration
	full                 bool
	repair               bool
	kept                 string
	keepContent          bool
	fromResource         string
	pool                 poolOptions
	archive              archiveOptions
	writable             bool
	at, from, to         string // moments
	daily                int
	maxSize              string
	delete               bool
	given                func(name string) bool
	afterDashes          int // see normalised
	parallel             int // 0: one after the other; < 0: all at once
	json                 bool
	macro                string
	watch                time.Duration // 0: no
	check                status.Limits
	backupDir            string
	autoclean            time.Duration // 0: off
	singlestep           bool
	systemd              int // 0: off, 1: where it is set up
}

// bind defines the options on a flag set and returns the struct that gets their values.
func bind(fs *pflag.FlagSet) *options {
	d := control.DefaultOptions()
	o := &options{
		timeout:        d.Timeout,
		window:         d.Window,
		stuck:          d.Stuck,
		keepBackups:    d.KeepBackups,
		threshold:      status.DefaultThreshold,
		threshLogfiles: d.ManyLogs,
		threshLogsize:  d.BigLog,
		check:          status.DefaultLimits(),
		systemd:        1,
	}
	fs.StringVar(&o.root, "root", "", "")
	fs.StringVar(&o.node, "node", "", "")
	fs.StringVar(&o.secret, "secret", "", "")
	fs.StringVar(&o.host, "host", "", "")
	fs.StringVar(&o.ip, "ip", "", "")
	fs.Var(spanFlag(&o.timeout, time.Second), "timeout", "")
	o.given = fs.Changed
	fs.Var(spanFlag(&o.window, time.Second), "window", "")
	fs.Var(spanFlag(&o.stuck, time.Second), "stuck-seconds", "")
	fs.Var(spanFlag(&o.keepBackups, time.Hour), "keep-backup-hours", "")
	fs.Var(input.NewFlag(&o.threshold, "size", ParseSize, func(n int64) string { return fmt.Sprint(n) }), "threshold", "")
	fs.Var(countFlag(&o.threshLogfiles), "thresh-logfiles", "")
	fs.Var(input.NewFlag(&o.threshLogsize, "size", parseGigabytes, input.FormatSize), "thresh-logsize", "")
	fs.CountVar(&o.force, "force", "")
	fs.BoolVar(&o.dryRun, "dry-run", false, "")
	fs.Var(levelFlag(&o.verbose), "verbose", "")
	fs.Lookup("verbose").NoOptDefVal = "+1"
	fs.BoolVar(&o.noWait, "no-wait", false, "")
	fs.BoolVar(&o.live, "live", false, "")
	fs.BoolVar(&o.migrate, "migrate", false, "")
	fs.Var(spanFlag(&o.maxPause, time.Second), "max-pause", "")
	fs.BoolVar(&o.ignoreSync, "ignore-sync", false, "")
	fs.BoolVar(&o.admitClients, "admit-clients", false, "")
	fs.Var(optionalSpanFlag(&o.maxLoss), "max-loss", "")
	fs.BoolVar(&o.full, "full", false, "")
	fs.BoolVar(&o.repair, "repair", false, "")
	fs.BoolVar(&o.keepContent, "keep-content", false, "")
	fs.StringVar(&o.fromResource, "from-resource", "", "")
	o.pool.bind(fs)
	o.archive.bind(fs)
	fs.BoolVar(&o.writable, "writable", false, "")
	fs.StringVar(&o.at, "at", "", "")
	fs.StringVar(&o.kept, "kept", "", "")
	fs.StringVar(&o.from, "from", "", "")
	fs.StringVar(&o.to, "to", "", "")
	fs.Var(countFlag(&o.daily), "daily", "")
	fs.StringVar(&o.maxSize, "max-size", "", "")
	fs.StringVar(&o.token, "token", "", "")
	fs.StringVar(&o.backup, "backup", "", "")
	fs.StringVar(&o.valid, "valid", "", "")
	fs.BoolVar(&o.delete, "delete", false, "")
	fs.Var(input.NewFlag(&o.parallel, "workers", parseWorkers, strconv.Itoa), "parallel", "")
	fs.Lookup("parallel").NoOptDefVal = "0"
	fs.BoolVar(&o.json, "json", false, "")
	fs.Var(limitFlag(&o.check.Lag, "lag"), "check-lag", "")
	fs.Var(limitFlag(&o.check.Rest, "rest"), "check-rest", "")
	fs.Var(limitFlag(&o.check.Silent, "silent"), "check-silent", "")
	fs.Var(limitFlag(&o.check.Used, "used"), "check-used", "")
	fs.Var(limitFlag(&o.check.Free, "free"), "check-free", "")
	fs.StringVar(&o.macro, "macro", "", "")
	fs.Var(spanFlag(&o.watch, time.Second), "watch", "")
	fs.Lookup("watch").NoOptDefVal = "2"
	fs.StringVar(&o.backupDir, "backup-dir", "", "")
	fs.Var(spanFlag(&o.autoclean, 24*time.Hour), "autoclean", "")
	fs.BoolVar(&o.singlestep, "singlestep", false, "")
	fs.Var(levelFlag(&o.systemd), "systemd-enable", "")
	for _, g := range globalOptions {
		if f := fs.Lookup(g.name); f != nil {
			f.Usage = g.help
		}
	}
	return o
}

// common returns the options that all operations have.
func (o *options) common() control.Options {
	return control.Options{
		Root: o.root, Node: o.node, Host: o.host, Secret: o.secret,
		Force: o.force > 0, DryRun: o.dryRun, NoWait: o.noWait, NoServices: o.systemd == 0,
		Timeout: o.timeout, Window: o.window, Stuck: o.stuck, KeepBackups: o.keepBackups,
		ManyLogs: o.threshLogfiles, BigLog: o.threshLogsize,
	}
}

// spanFlag returns an option for a duration, which can be given as a number of units.
func spanFlag(to *time.Duration, unit time.Duration) pflag.Value {
	return input.NewFlag(to, "seconds", func(v string) (time.Duration, error) { return input.SpanIn(v, unit) }, time.Duration.String)
}

// countFlag returns an option for a whole number.
func countFlag(to *int) pflag.Value { return input.NewFlag(to, "int", input.Count, strconv.Itoa) }

// parseGigabytes reads a size. A number alone counts in GB.
func parseGigabytes(v string) (int64, error) {
	if n, ok := input.Number(v); ok {
		return int64(min(n*1e9, input.MaxSize)), nil
	}
	return input.Size(v, input.BinaryAndDecimal)
}

// optionalSpanFlag returns an option for a duration that has no default.
func optionalSpanFlag(to **time.Duration) pflag.Value {
	return input.NewFlag(to, "seconds", func(v string) (*time.Duration, error) {
		d, err := input.SpanIn(v, time.Second)
		return &d, err
	}, func(*time.Duration) string { return "" })
}

// levelFlag returns an option for a level, like --verbose.
func levelFlag(to *int) pflag.Value {
	return input.NewFlag(to, "level", func(v string) (int, error) {
		if v == "+1" {
			return *to + 1, nil
		}
		n, err := input.Count(v)
		if err != nil {
			return 0, fmt.Errorf("%q is not a level of detail (0, 1, 2)", v)
		}
		return n, nil
	}, strconv.Itoa)
}

// parseWorkers reads the value of --parallel. 0 means no limit, and is returned as -1.
func parseWorkers(v string) (int, error) {
	n, err := input.Count(v)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number of workers (0 = no limit)", v)
	}
	return cmp.Or(n, -1), nil
}

// ParseSize reads a number of bytes with a unit: k m g t p count in thousands,
// K M G T P in 1024s. It must be a multiple of 4096.
func ParseSize(s string) (int64, error) {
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
