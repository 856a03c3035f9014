package adm

import (
	"fmt"
	"strconv"
	"strings"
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
	threshLogsize        float64 // GB
	force                int
	dryRun               bool
	verbose              int
	noWait               bool
	admitClients         bool
	maxLoss              optionalSeconds
	ignoreSync           bool
	full                 bool
	repair               bool
	kept                 string
	keepContent          bool
	fromResource         string
	pool                 poolOptions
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
		threshLogsize:  float64(d.BigLog) / 1e9,
		check:          status.DefaultLimits(),
		systemd:        1,
	}
	fs.StringVar(&o.root, "root", "", "")
	fs.StringVar(&o.node, "node", "", "")
	fs.StringVar(&o.secret, "secret", "", "")
	fs.StringVar(&o.host, "host", "", "")
	fs.StringVar(&o.ip, "ip", "", "")
	fs.Var(&seconds{&o.timeout, time.Second}, "timeout", "")
	o.given = fs.Changed
	fs.Var(&seconds{&o.window, time.Second}, "window", "")
	fs.Var(&seconds{&o.stuck, time.Second}, "stuck-seconds", "")
	fs.Var(&seconds{&o.keepBackups, time.Hour}, "keep-backup-hours", "")
	fs.Var((*sizeFlag)(&o.threshold), "threshold", "")
	fs.IntVar(&o.threshLogfiles, "thresh-logfiles", o.threshLogfiles, "")
	fs.Float64Var(&o.threshLogsize, "thresh-logsize", o.threshLogsize, "")
	fs.CountVar(&o.force, "force", "")
	fs.BoolVar(&o.dryRun, "dry-run", false, "")
	fs.Var((*level)(&o.verbose), "verbose", "")
	fs.Lookup("verbose").NoOptDefVal = "+1"
	fs.BoolVar(&o.noWait, "no-wait", false, "")
	fs.BoolVar(&o.ignoreSync, "ignore-sync", false, "")
	fs.BoolVar(&o.admitClients, "admit-clients", false, "")
	fs.Var(&o.maxLoss, "max-loss", "")
	fs.BoolVar(&o.full, "full", false, "")
	fs.BoolVar(&o.repair, "repair", false, "")
	fs.BoolVar(&o.keepContent, "keep-content", false, "")
	fs.StringVar(&o.fromResource, "from-resource", "", "")
	o.pool.bind(fs)
	fs.BoolVar(&o.writable, "writable", false, "")
	fs.StringVar(&o.at, "at", "", "")
	fs.StringVar(&o.kept, "kept", "", "")
	fs.StringVar(&o.from, "from", "", "")
	fs.StringVar(&o.to, "to", "", "")
	fs.IntVar(&o.daily, "daily", 0, "")
	fs.StringVar(&o.maxSize, "max-size", "", "")
	fs.StringVar(&o.token, "token", "", "")
	fs.StringVar(&o.backup, "backup", "", "")
	fs.StringVar(&o.valid, "valid", "", "")
	fs.BoolVar(&o.delete, "delete", false, "")
	fs.Var((*parallel)(&o.parallel), "parallel", "")
	fs.Lookup("parallel").NoOptDefVal = "0"
	fs.BoolVar(&o.json, "json", false, "")
	fs.Var(&limitsFlag{to: &o.check.Lag}, "check-lag", "")
	fs.Var(&limitsFlag{to: &o.check.Rest, bytes: true}, "check-rest", "")
	fs.Var(&limitsFlag{to: &o.check.Silent}, "check-silent", "")
	fs.Var(&limitsFlag{to: &o.check.Used}, "check-used", "")
	fs.Var(&limitsFlag{to: &o.check.Free, bytes: true, falling: true}, "check-free", "")
	fs.StringVar(&o.macro, "macro", "", "")
	fs.Var(&seconds{&o.watch, time.Second}, "watch", "")
	fs.Lookup("watch").NoOptDefVal = "2"
	fs.StringVar(&o.backupDir, "backup-dir", "", "")
	fs.Var(&seconds{&o.autoclean, 24 * time.Hour}, "autoclean", "")
	fs.BoolVar(&o.singlestep, "singlestep", false, "")
	fs.Var((*level)(&o.systemd), "systemd-enable", "")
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
		ManyLogs: o.threshLogfiles, BigLog: int64(o.threshLogsize * 1e9),
	}
}

// seconds is the value of an option for a duration, given as a number of units.
type seconds struct {
	to   *time.Duration
	unit time.Duration
}

func (s *seconds) Set(v string) error {
	f, err := strconv.ParseFloat(v, 64)
	if err != nil {
		var d time.Duration
		d, err = input.Duration(v)
		f = float64(d) / float64(s.unit)
	}
	if err != nil || f < 0 || f*float64(s.unit) > float64(1<<62) || f != f {
		unit := "seconds"
		switch s.unit {
		case time.Hour:
			unit = "hours"
		case 24 * time.Hour:
			unit = "days"
		}
		return fmt.Errorf("%q is not a number of %s, 0 or more, nor a span of time like 90s or 5m", v, unit)
	}
	*s.to = time.Duration(f * float64(s.unit))
	return nil
}
func (s *seconds) String() string {
	if s.to == nil {
		return ""
	}
	return s.to.String()
}
func (s *seconds) Type() string { return "seconds" }

// optionalSeconds is the value of an option for a duration that has no default.
type optionalSeconds struct{ limit *time.Duration }

func (o *optionalSeconds) Set(v string) error {
	if _, err := input.Size(v, input.Binary); err == nil && strings.ContainsAny(v, "KMGTPB") {
		return fmt.Errorf("%q is a size: give a span of time like 10s or 5m", v)
	}
	o.limit = new(time.Duration)
	return (&seconds{o.limit, time.Second}).Set(v)
}
func (o *optionalSeconds) String() string { return (&seconds{to: o.limit}).String() }
func (o *optionalSeconds) Type() string   { return "seconds" }

// sizeFlag is the value of an option for a size in bytes, a multiple of 4096.
type sizeFlag int64

func (s *sizeFlag) Set(v string) error {
	n, err := ParseSize(v)
	*s = sizeFlag(n)
	return err
}
func (s *sizeFlag) String() string { return strconv.FormatInt(int64(*s), 10) }
func (s *sizeFlag) Type() string   { return "size" }

// level is the value of an option for a level, like --verbose.
type level int

func (l *level) Set(v string) error {
	if v == "+1" {
		*l++
		return nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 {
		return fmt.Errorf("%q is not a level of detail (0, 1, 2)", v)
	}
	*l = level(n)
	return nil
}
func (l *level) String() string { return strconv.Itoa(int(*l)) }
func (l *level) Type() string   { return "level" }

// parallel is the value of --parallel: a number of workers. 0 on the command line means no limit, and is stored as -1.
type parallel int

func (p *parallel) Set(v string) error {
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 {
		return fmt.Errorf("%q is not a number of workers (0 = no limit)", v)
	}
	if *p = parallel(n); n == 0 {
		*p = -1
	}
	return nil
}
func (p *parallel) String() string { return strconv.Itoa(int(*p)) }
func (p *parallel) Type() string   { return "workers" }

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

// wholeUnits reads a number of units, or a span of time that is a multiple of the unit. It is 0 or more.
func wholeUnits(word string, unit time.Duration) (n int, ok bool) {
	n, err := strconv.Atoi(word)
	if err == nil {
		return n, n >= 0
	}
	d, err := input.Duration(word)
	return int(d / unit), err == nil && d >= 0 && d%unit == 0
}
