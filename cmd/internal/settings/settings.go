package settings

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"mars/cluster"
	"mars/cluster/model/space"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/nbdproto"
	"mars/internal/sys/pagecache"
	"mars/transport"
)

// Settings is the whole configuration of one marsd, merged from the flags, the environment and the file of --config.
type Settings struct {
	Node     cluster.Config
	Kernel   kernel.Config
	NBD      string // one of KernelAuto, KernelOn and KernelOff
	Block    string // KernelAuto, KernelOff, or the name of a driver
	HTTP     HTTP
	Pools    poolList
	Cron     time.Duration // between two runs of cron in marsd; 0: off
	LogLevel slog.Level
	File     string // with further settings; "" for none

	flags *pflag.FlagSet // set by Complete
}

// HTTP configures the server for the metrics and the status page.
type HTTP struct {
	Addr  string   // ADDR:PORT; "" for none
	Names []string // further host names that requests may have, beside addresses, localhost and the name of the machine
}

// Reloadable are the settings that can change in a running marsd; the others need marsd reload or a restart.
var Reloadable = []string{"log-rotate-size", "log-level", "verify-rate", conf.NotifySetting,
	conf.HeartbeatSetting, conf.NotifyDelaySetting, conf.NotifyProxySetting}

// Values of --kernel-nbd.
const (
	KernelAuto = "auto"
	KernelOn   = "on"
	KernelOff  = "off"
)

// New returns the default settings, with the changes that the environment makes.
func New() *Settings {
	s := &Settings{Node: cluster.DefaultConfig(env("MARS_ROOT", "/mars"), env("MARS_NODE", hostname())),
		Kernel: kernel.DefaultConfig(), NBD: KernelAuto, Block: KernelAuto}
	if file, inline := transport.SecretFromEnv(os.Getenv("MARS_SECRET")); file != "" {
		s.Node.SecretFile = file
	} else {
		s.Node.Secret = inline
	}
	s.Node.Transport.LogConnections = transport.DefaultConfig().LogConnections
	s.Node.Transport.Congestion = "auto"
	s.Node.NBDTLS.Mode = cluster.TLSRequire
	s.Node.NBDMaxClients, s.Node.NBDClientMemory = nbd.DefaultConfig().MaxConns, nbd.DefaultConfig().MaxMemory
	return s
}

// Flags defines a flag for each setting that a file can have, and --config.
func (s *Settings) Flags(f *pflag.FlagSet) {
	f.SortFlags = false
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName { return pflag.NormalizedName(input.Key(name)) })
	s.nodeFlags(f)
	s.nbdFlags(f)
	s.logFlags(f)
	f.Var(text(&s.Pools, s.Pools.with), "pools", "pools in which the cluster may create disks, separated by commas: NAME, "+
		"then dir=DIRECTORY, lvm=GROUP or thin=GROUP/POOL, then optionally limit=SIZE and labels like site=east")
	f.Var(wordList(&s.Node.AllowServices, checkAllowed), conf.AllowanceSetting,
		"what the services of resources may use on this node: directories for mounts, units, virtual IPs or their networks, "+
			"and the mount options suid and dev (nothing)")
	f.Var(duration(&s.Cron), "cron", "how often marsd does the work of marsadm cron by itself; 0 = never")
	s.intervalFlags(f)
	s.notifyFlags(f)
	f.Var(text(&s.HTTP.Addr, parsePort), "http",
		"ADDR:PORT of the status page, and of the metrics for Prometheus. "+
			"Every program that reaches it can read them (off)")
	f.Var(wordList(&s.HTTP.Names, checkHostName), "http-names", "further host names in requests to --http; "+
		"addresses, localhost and the name of the machine are always accepted")
	f.Var(logLevel(&s.LogLevel), "log-level", "lowest level of the messages that are logged: debug, info, warn or error")
	f.StringVar(&s.File, fileFlag, "", "file with lines SETTING = VALUE; the command line wins; read again by SIGHUP and systemctl reload")
}

func checkAllowed(word string) error {
	_, err := conf.ParseAllowance([]string{word})
	return err
}

func (s *Settings) nodeFlags(f *pflag.FlagSet) {
	c := &s.Node
	f.StringVar(&c.Root, "root", c.Root, "directory of the symlink tree (MARS_ROOT)")
	f.Var(text(&c.Node, parseNodeName), "node", "name of this node (MARS_NODE, or the name of the machine)")
	f.StringVar(&c.Bind, "bind", c.Bind, "ADDR[:PORT] for gossip; data uses PORT+1")
	f.Var(secretFile(c), "secret", "file with the cluster secret, mode 0600 (MARS_SECRET: the file, or the secret itself)")
	onOff(f, &c.Gossip, "gossip", "spread changes by gossip; without it everything still works, but more slowly")
	f.Var(number(&c.Transport.LogConnections, 64), "log-connections",
		"maximum number of connections for one log over a WAN with a long round trip; 1 to 64")
	f.StringVar(&c.Transport.Congestion, "tcp-congestion", c.Transport.Congestion,
		"congestion control of TCP between the nodes: a name like cubic, or auto (bbr if the kernel offers it)")
	f.Var(compression(&c.Transport.AlwaysCompress), "compression",
		"when this node compresses the logs, initial syncs and resyncs that it sends: auto (on a slow network) or always")
}

func (s *Settings) nbdFlags(f *pflag.FlagSet) {
	c, k := &s.Node, &s.Kernel
	f.StringVar(&c.NBDDir, "nbd-dir", c.NBDDir, "directory for the unix socket of each device")
	f.Var(group(&c.NBDGroup), "nbd-group", "group whose members may read and write all sockets in --nbd-dir (none)")
	f.StringVar(&c.NBDTCP, "nbd-tcp", c.NBDTCP,
		"ADDR:PORT on which all devices are served as well, for NBD clients on other machines (off)")
	f.StringVar(&c.NBDDefaultExport, "nbd-default-export", "",
		"resource that clients of --nbd-tcp get when they name none (the only resource of the cluster when the "+
			"first of them came)")
	f.Var(choice(&c.NBDTLS.Mode, cluster.TLSRequire, cluster.TLSOn, cluster.TLSOff), "nbd-tls",
		"TLS at --nbd-tcp: require, on (for clients that ask for it) or off; clients get their files from marsd nbd-client")
	f.StringVar(&c.NBDTLS.Cert, "nbd-tls-cert", "", "certificate of --nbd-tcp in PEM form (derived from the cluster secret)")
	f.StringVar(&c.NBDTLS.Key, "nbd-tls-key", "", "key of --nbd-tls-cert in PEM form")
	f.StringVar(&c.NBDTLS.CA, "nbd-tls-ca", "", "certificate authority in PEM form that signs the certificates of the clients of --nbd-tcp")
	f.Var(number(&c.NBDMaxClients, math.MaxInt32), "nbd-max-clients", "maximum number of connections to each socket in --nbd-dir, and to --nbd-tcp")
	f.Var(size(&c.NBDClientMemory, 4*nbdproto.MaxPayload), "nbd-client-memory",
		"memory for the data of all clients of the sockets together, and as much for those of --nbd-tcp; "+
			"clients that need more wait")
	f.Var(choice(&s.Block, KernelAuto, "ublk", "nbd", KernelOff), "block-device",
		"driver of new block devices: auto (ublk from Linux 7.0 on, else NBD, else none), ublk, nbd or off")
	f.Var(choice(&s.NBD, KernelAuto, KernelOn, KernelOff), "kernel-nbd",
		"older form of --block-device, which applies while that is auto: auto, on (nbd) or off")
	f.StringVar(&k.Dir, "dev-dir", k.Dir, "directory of the links to the block devices, one per resource")
	f.Var(duration(&k.Timeout), "nbd-timeout",
		"time that the kernel gives one request before it sends it again on another connection; "+
			"requests stall that long after a killed marsd has restarted")
	f.Var(duration(&k.DeadConn), "nbd-dead-timeout",
		"time that requests wait for a marsd that is gone, before they fail; ublk has no such limit. "+
			"Requests of marsadm open-device wait as long for a primary, with any driver")
	f.Var(input.NewFlag(&k.BlockSize, "int64", parseBlockSize, plain), "nbd-block-size",
		"logical block size of the block devices in bytes; 0: that of the resource (marsadm set-block-size)")
	f.Var(number(&k.Connections, 64), "nbd-connections",
		"connections of each block device; with ublk its queues, at most one for each processor")
}

func (s *Settings) logFlags(f *pflag.FlagSet) {
	c := &s.Node
	f.Var(text(&c.Durability, parseDurability), "durability", "when a write is acknowledged: flush, always or none")
	f.Var(size(&c.LogRotateSize, 0), "log-rotate-size",
		"size at which a primary starts its next log, unless a member has too little space; 0 = only on demand")
	f.Var(choice(&c.LogFormat, cluster.LogNative, cluster.LogKernel), "log-format",
		"native, or kernel: logs that a kernel MARS can replay (larger with TRIM; whole sectors only)")
	f.Var(input.NewFlag(&c.Reserves, "amounts", space.ParseReserves, plain), "space-reserve",
		"what has to stay free in the file system of --root for the levels warn, purge, fetch and emergency: "+
			"4 amounts, each SIZE, PERCENT% or SIZE:PERCENT% (the smaller)")
	f.StringVar(&c.SnapshotDir, "snapshot-dir", "", "existing directory for the data of new snapshots (the file system of --root)")
	f.Var(number(&c.MaxLinks, math.MaxInt32), "max-links",
		"number of links at which the tree begins to refuse new links of other nodes; status warns at a fifth of it")
	onOff(f, &c.Emergency, "emergency", "a primary without space for its log continues without a log (emergency mode); otherwise its clients get errors")
	f.Var(duration(&c.EmergencyHold), "emergency-hold", "minimum time that a primary stays in emergency mode")
	f.Var(percent(&c.Throttle.StartPercent), "write-throttle-start-percent",
		"usage of the file system of --root from which large writes are throttled; 0 = never")
	f.Var(percent(&c.Throttle.EndPercent), "write-throttle-end-percent",
		"usage of the file system of --root at which large writes are throttled most")
	f.Var(number(&c.Throttle.RateKB, math.MaxInt32), "write-throttle-ratelimit-kb",
		"KiB per second that the large writes of a resource still get when they are throttled most")
	f.Var(duration(&c.WritebackAge), "writeback-age",
		"dirty data older than this goes to the disk; under load a primary waits up to ten times as long")
	f.Var(duration(&c.DiskDeadline), "disk-deadline", "timeout after which a disk that does not respond counts as failed")
	f.Var(duration(&c.StartAloneAfter), "start-alone-after",
		"a primary that starts serves after this time without contact to a member that can have been promoted, "+
			"at the risk of a split brain; 0: it waits for contact or for marsadm primary")
	f.Var(wordList(&c.DiscardZeroes, checkDiskPattern), "discard-zeroes",
		"disks that read zeroes after a discard although the kernel does not say so, as patterns like /dev/ssd/*; "+
			"TRIM frees their space. Thin volumes and disks with an efficient command for zeroes need none")
	f.Var(size(&c.PageCache, pagecache.MinLimit), "page-cache",
		"how much of the page cache writes to all logs and disks may fill, at least 64M; "+
			"marsd uses up to half of it as buffers for the recent logs; 0 = no limit and no such buffers")
	f.Var(size(&c.ChecksumCache, 0), "checksum-cache",
		"memory for the block checksums of all disks; each MiB covers almost 1 GiB of data, "+
			"and a read of other data also reads its checksums")
	f.Var(duration(&c.EventsAge), "events-age", "how long this node keeps the events of the cluster; at least 1d")
	f.Var(size(&c.VerifyRate, 0), "verify-rate",
		"how much scrubs and the computation of checksums read per second from all disks of this node together, "+
			"and how much a scrub repairs; 0 = no limit")
	f.Var(size(&c.IndexMemory, 0), "index-memory",
		"memory per resource for the index of data that is logged and not yet on the disk (64 bytes per extent); "+
			"writes are throttled when a quarter is used, and wait when it is full")
}

func (s *Settings) intervalFlags(f *pflag.FlagSet) {
	c := &s.Node
	for _, d := range []struct {
		to          *time.Duration
		name, usage string
	}{
		{&c.Heartbeat, "heartbeat", "how often this node sends a heartbeat"},
		{&c.AliveWindow, "alive-window", "time without a heartbeat after which a peer counts as unreachable"},
		{&c.Publish, "publish-interval", "progress links change at most this often"},
		{&c.RetryMax, "retry-max", "longest pause between two attempts to reach a peer"},
	} {
		f.Var(duration(d.to), d.name, d.usage)
	}
}

// Read takes settings from a command line and from the file that it names.
func Read(args []string) (*Settings, error) {
	s := New()
	f := pflag.NewFlagSet("marsd", pflag.ContinueOnError)
	s.Flags(f)
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	return s, s.Complete(f)
}

// Complete adds the settings of the --config file to flags that have been parsed. Flags of the command line win.
func (s *Settings) Complete(f *pflag.FlagSet) error {
	s.flags = f
	return readFile(s.File, f)
}

// Warnings tells how ambiguous values were interpreted.
func (s *Settings) Warnings() (list []string) {
	s.flags.VisitAll(func(f *pflag.Flag) {
		if v, ok := f.Value.(*spanValue); ok && v.warning != "" {
			list = append(list, f.Name+" "+v.warning)
		}
	})
	for _, p := range s.Pools {
		list = append(list, p.Warnings...)
	}
	return append(list, s.unusablePrograms()...)
}

// MissingPools returns a warning for each pool whose directory cannot be found. marsd starts without it.
func (s *Settings) MissingPools() (list []string) {
	for _, p := range s.Pools {
		if _, err := os.Stat(p.Place); err != nil && p.Kind == conf.DirPool {
			list = append(list, fmt.Sprintf("pool %s cannot hold disks: %v", p.Name, err))
		}
	}
	return list
}

// Changed returns the names of the settings that differ from those in before.
func (s *Settings) Changed(before *Settings) (names []string) {
	s.flags.VisitAll(func(f *pflag.Flag) {
		if old := before.flags.Lookup(f.Name); old != nil && old.Value.String() != f.Value.String() {
			names = append(names, f.Name)
		}
	})
	return names
}

func env(name, def string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return def
}

// hostname returns the name of this machine without its domain, as marsadm does.
func hostname() string {
	h, _ := os.Hostname() // without a name marsd asks for --node
	h, _, _ = strings.Cut(h, ".")
	return h
}

// Validate returns all errors in the settings themselves. The start, --check, a reload and SIGHUP use it.
func (s *Settings) Validate() error { return errors.Join(s.Node.Validate(), s.validateRest()) }

// CheckStart returns the errors of Validate, and also everything on this machine that would keep marsd from starting.
func (s *Settings) CheckStart() error { return errors.Join(s.Node.CheckStart(), s.validateRest()) }

// validateRest checks what cluster.Config does not.
func (s *Settings) validateRest() error {
	err := s.KernelConfig().Validate()
	if s.Cron != 0 && s.Cron < time.Second {
		err = errors.Join(err, fmt.Errorf("cron = %v is neither 0 nor at least 1s", s.Cron))
	}
	if c := &s.Node; c.Heartbeat >= c.AliveWindow {
		err = errors.Join(err,
			fmt.Errorf("heartbeat = %v is not shorter than alive-window = %v: running peers would count as unreachable",
				c.Heartbeat, c.AliveWindow))
	}
	return err
}

// Print writes the effective settings in the form of the file.
func (s *Settings) Print(w io.Writer) {
	known := pflag.NewFlagSet("", pflag.ContinueOnError)
	New().Flags(known)
	known.VisitAll(func(f *pflag.Flag) {
		value := s.flags.Lookup(f.Name).Value.String()
		if f.Value.Type() == "stringSlice" {
			value = value[1 : len(value)-1]
		}
		if f.Name != fileFlag {
			fmt.Fprintf(w, "%s = \"%s\"\n", f.Name, value)
		}
	})
}

// BlockDevice returns the value of --block-device, or what --kernel-nbd stands for.
func (s *Settings) BlockDevice() string {
	switch {
	case s.Block != KernelAuto:
		return s.Block
	case s.NBD == KernelOn:
		return "nbd"
	}
	return s.NBD
}

// KernelConfig is the configuration of the kernel's devices on this node.
func (s *Settings) KernelConfig() kernel.Config {
	k := s.Kernel
	k.Node, k.Log = s.Node.Node, s.Node.Log
	if driver := s.BlockDevice(); driver != KernelOff {
		k.Driver = driver
	}
	return k
}
