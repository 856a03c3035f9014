// Command bench compares marsd with other NBD servers on the same machine and file system. The servers take turns in
// several rounds; the tables show the median of each and the ratio. It prints the tables of
// docs/reference/BENCHMARKS.md, and further ones with goals and with comparisons against earlier releases.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"time"
)

func main() {
	o := options{nodes: []int{3, 10, 20, 40}}
	flag.StringVar(&o.dir, "dir", "", "directory for all files; its file system is part of what is measured (default: a temporary one)")
	flag.IntVar(&o.rounds, "rounds", 5, "interleaved rounds; the median counts")
	flag.DurationVar(&o.runtime, "time", 500*time.Millisecond, "time of one measurement")
	flag.Int64Var(&o.size, "size", 256<<20, "device size in bytes")
	flag.Int64Var(&o.syncSize, "sync-size", 1<<30,
		"device size of the sync, lag, handover, verify and distance-scattered rows, in bytes; the snapshot rows use half of it")
	flag.Int64Var(&o.recoveryWindowSize, "past-size", 1<<30,
		"bytes of 4 KiB writes after which a recovery point is opened, and again after ten times as many")
	flag.Int64Var(&o.backupSize, "backup-size", 1<<30, "bytes that are backed up and restored, and then four and ten times as many")
	flag.Int64Var(&o.sustainedSize, "sustained-size", 2<<30, "device size of the sustained rows, in bytes; a multiple of 1 MiB")
	flag.DurationVar(&o.sustainedTime, "sustained-time", 6*time.Second, "time of one sustained load; half of it on tmpfs")
	flag.StringVar(&o.costBase, "cost-base", costRelease,
		"commit, or directory with marsd and marsadm, that the cost rows compare with, or "+noCostBase)
	flag.StringVar(&o.commitsBase, "commits-base", commitsRelease, "commit, or directory with marsd and marsadm, that the commits rows compare with")
	flag.Int64Var(&o.costSize, "cost-size", 512<<20, "device size of the cost and checksums rows, in bytes; a multiple of 1 MiB")
	flag.DurationVar(&o.costTime, "cost-time", 3*time.Second, "time of one load of the cost and checksums rows")
	flag.IntVar(&o.costRounds, "cost-rounds", 6, "rounds of the cost and checksums rows")
	flag.DurationVar(&o.distanceTime, "distance-time", 25*time.Second, "the distance rows copy as much as their WAN carries in this time")
	flag.Int64Var(&o.distanceMbit, "distance-mbit", 100, "Mbit/s of the rows distance-scattered, -rejoin, -rewind and -move")
	flag.StringVar(&o.distanceTCP, "distance-tcp", "cubic", "congestion control of the distance rows, which need root")
	flag.IntVar(&o.distanceWrites, "distance-writes", 100000, "writes that a node has missed in the row distance-rejoin")
	flag.IntVar(&o.absenceLogs, "absence-logs", 10000, "logs that the row resync-links writes during an absence")
	flag.Int64Var(&o.absenceRoot, "absence-root", 128<<20, "size of /mars in the absence rows, in bytes; they write ten times as much")
	flag.Int64Var(&o.hugeSize, "huge-size", 10<<40, "device size of the huge rows, in bytes; they compare it with a tenth")
	flag.IntVar(&o.hugePeriods, "huge-periods", 720, "hours of the recovery window in the huge rows")
	flag.IntVar(&o.hugeWrites, "huge-writes", 256, "writes of 4 KiB in each of those hours")
	flag.BoolVar(&o.hugeFiles, "huge-files", false, "the huge rows use sparse files instead of block devices")
	flag.StringVar(&o.tmpfs, "tmpfs", "/dev/shm", "directory on a tmpfs, in which the sustained loads are measured again, and for the replica of some rows")
	flag.IntVar(&o.transactions, "transactions", 20000, "transactions of one run of pgbench")
	flag.IntVar(&o.autoResources, "auto-resources", 200, "resources of the rows auto-takeover-many and auto-idle")
	flag.StringVar(&o.quietBase, "quiet-base", quietRelease, "commit, or directory with marsd and marsadm, that the quiet rows compare with")
	flag.IntVar(&o.quietRounds, "quiet-rounds", 1, "rounds of the quiet rows")
	flag.BoolVar(&o.checksums, "checksums", true, "the resources have block checksums, as by default; the checksums rows measure both settings")
	flag.StringVar(&o.programs, "programs", "", "directory with the marsd and marsadm to measure (default: they are built)")
	flag.StringVar(&o.json, "json", "", "file for all figures of all rounds")
	flag.StringVar(&o.profile, "profile", "", "directory for CPU, mutex, block and allocation profiles of marsd, one set per row")
	flag.BoolVar(&o.detail, "detail", false, "print each server's latency, CPU and memory too")
	flag.BoolVar(&o.foreign, "foreign", false, "cross-check: drive marsd and nbdkit by fio's NBD client too")
	flag.DurationVar(&o.budget, "budget", 22*time.Minute, "time for the table of servers; rounds are left out when it gets short")
	rows := flag.String("rows", ".", "regular expression of the rows to measure")
	flag.Func("nodes", "numbers of nodes of the converge row, separated by commas (default 3,10,20,40)", func(v string) (err error) {
		o.nodes, err = parseNodes(v)
		return err
	})
	flag.Parse()
	var err error
	if o.rows, err = regexp.Compile(*rows); err == nil && flag.NArg() > 0 {
		err = fmt.Errorf("surplus argument %q", flag.Arg(0))
	}
	if o.distanceMbit < 1 || o.distanceWrites < 1 || o.autoResources < 1 || o.quietRounds < 1 {
		err = errors.New("-distance-mbit, -distance-writes, -auto-resources and -quiet-rounds must be positive")
	}
	if o.costSize < 1<<20 || o.costTime < time.Second || o.costRounds < 1 {
		err = errors.New("-cost-size must be at least 1 MiB, -cost-time at least 1s, and -cost-rounds positive")
	}
	if o.absenceRoot < 32<<20 {
		err = errors.New("-absence-root must be at least 32 MiB")
	}
	if o.hugeSize < 10<<30 || o.hugePeriods < 1 || o.hugeWrites < 1 {
		err = errors.New("-huge-size must be at least 10 GiB, and -huge-periods and -huge-writes positive")
	}
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		defer stop()
		err = run(ctx, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

type options struct {
	dir     string
	rounds  int
	runtime time.Duration
	budget  time.Duration
	size    int64
	// syncSize is the device size for the sync, lag, handover and verify tables.
	syncSize           int64
	recoveryWindowSize int64
	// backupSize is the smaller one of the two device sizes for backup and restore.
	backupSize int64
	// Device size and time of a load in the table of sustained loads.
	sustainedSize int64
	sustainedTime time.Duration
	tmpfs         string
	oneDisk       bool // all servers use the same prepared disk
	replicaApart  bool // the files of a replica are in tmpfs
	transactions  int
	autoResources int
	programs      string
	marsdArgs     []string // of the primary
	replicaArgs   []string
	checksums     bool

	commitsBase string // the version beside which synchronous commits are measured

	// The tables of costs beside another version.
	costBase   string
	costSize   int64
	costTime   time.Duration
	costRounds int

	// The table of quiet resources beside another version.
	quietBase   string
	quietRounds int

	// The table of the WAN.
	distanceTime   time.Duration
	distanceMbit   int64
	distanceWrites int
	distanceTCP    string

	absenceLogs int   // logs in the row resync-links
	absenceRoot int64 // bytes of /mars in the table of absences

	// The table of the huge resource.
	hugeSize    int64
	hugePeriods int
	hugeWrites  int
	hugeFiles   bool

	nodes   []int // of the converge table
	rows    *regexp.Regexp
	json    string
	profile string
	detail  bool
	foreign bool
}

func run(ctx context.Context, o options) error {
	if o.dir == "" {
		dir, err := os.MkdirTemp("", "mars-bench-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		o.dir = dir
	}
	bin, err := build(ctx, o)
	if err != nil {
		return err
	}
	if o.profile != "" {
		if err := os.MkdirAll(o.profile, 0o755); err != nil {
			return err
		}
	}
	rep := &report{Machine: machine(), Rounds: o.rounds, Time: o.runtime.String(), Size: o.size}
	fmt.Printf("%d rounds of %v, device %d MiB, checksums %s, %s\n", o.rounds, o.runtime, o.size>>20, onOrOff(o.checksums), rep.Machine)
	fmt.Printf("other servers: IOPS: marsd's multiple of it, median (smallest..largest) of the rounds\n\n")
	for _, step := range []func() error{
		func() error { return userTable(ctx, o, bin, rep) },
		func() error { return serverTable(ctx, o, bin, rep) },
		func() error { return sustainedTables(ctx, o, bin, rep) },
		func() error { return costTables(ctx, o, bin, rep) },
		func() error { return checksumsTable(ctx, o, bin, rep) },
		func() error { return flushTable(ctx, o, bin, rep) },
		func() error { return databaseTable(ctx, o, bin, rep) },
		func() error { return commitsTable(ctx, o, bin, rep) },
		func() error { return pathTable(ctx, o, bin, rep) },
		func() error { return restartTable(ctx, o, rep) },
		func() error { return spindleTable(ctx, o, rep) },
		func() error { return replicationTable(ctx, o, bin, rep) },
		func() error { return syncTable(ctx, o, bin, rep) },
		func() error { return distanceTable(ctx, o, bin, rep) },
		func() error { return shapedTable(ctx, o, bin, rep) },
		func() error { return distantFlushTable(ctx, o, bin, rep) },
		func() error { return absenceTable(ctx, o, bin, rep) },
		func() error { return failoverTable(ctx, o, bin, rep) },
		func() error { return autoTables(ctx, o, bin, rep) },
		func() error { return remoteTables(ctx, o, bin, rep) },
		func() error { return volumeTable(ctx, o, bin, rep) },
		func() error { return snapshotTable(ctx, o, bin, rep) },
		func() error { return pitrTable(ctx, o, bin, rep) },
		func() error { return backupTable(ctx, o, bin, rep) },
		func() error { return hugeTable(ctx, o, bin, rep) },
		func() error { return verifyTable(ctx, o, bin, rep) },
		func() error { return idleTable(ctx, o, bin, rep) },
		func() error { return commandTable(ctx, o, bin, rep) },
		func() error { return manyTable(ctx, o, bin, rep) },
		func() error { return quietTable(ctx, o, bin, rep) },
		func() error { return convergeTable(ctx, o, rep) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return rep.save(o.json)
}
