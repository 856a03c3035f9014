package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/peers"
	"mars/cluster/model/space"
	"mars/cluster/plan"
	"mars/device"
	"mars/device/kernel"
	"mars/internal/format/conf"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

// defaultPort is the gossip port; data is on the next one.
const defaultPort = transport.DefaultPort

// Config is the configuration of a Node. Begin with DefaultConfig, because many fields have no valid zero value.
type Config struct {
	Root       string // the /mars directory
	Node       string // this node's name
	Build      string // version of the program, for other nodes; "" = unknown
	Bind       string // ADDR:PORT of gossip (UDP and TCP); data is on PORT+1
	SecretFile string // the cluster secret, mode 0600, outside Root
	Secret     string // the secret itself (from MARS_SECRET); wins over SecretFile
	NBDDir     string // directory of the unix sockets, one per exported resource
	NBDTCP     string // ADDR:PORT of an additional NBD listener for all exports, "" = off
	NBDTLS     NBDTLS // of that listener
	// NBDDefaultExport is the resource for clients of that listener that name no export; "" = the one in the tree
	// (export.Server.DefaultExport).
	NBDDefaultExport string

	NBDGroup        int   // ID of a group that may use the sockets; 0 = none
	NBDMaxClients   int   // maximum for each socket and for the NBD port; 0 = the default of nbd.Config
	NBDClientMemory int64 // bytes for all clients of the sockets together, and as many for those of the port; 0 = the default of nbd.Config

	NBDDeadTimeout time.Duration // forwarded requests fail after so long without a primary; 0 = the default of kernel.Config.DeadConn

	Durability device.Durability
	// LogFormat is LogNative, or LogKernel for logs that a kernel MARS can replay.
	LogFormat     string
	Reserves      space.Reserves  // free space of the file system of Root below which each level up to emergency mode begins
	Emergency     bool            // true: a primary without space for its log enters emergency mode; false: its clients get errors
	Throttle      device.Throttle // slows large writes down while that file system fills
	LogRotateSize int64           // bytes at which a primary starts its next log at the latest, 0 = only on demand or for space
	SnapshotDir   string          // directory for the data of new snapshots; "" = inside Root
	MaxLinks      int             // number of links from which on the tree takes no new ones from peers; 0 = a million

	// AllowServices has the directories, units, virtual IPs and mount options that the services of resources may use on
	// this node; see docs/integrate/SERVICES.md. Without any, the node runs no such service.
	AllowServices []string

	// Notify has the destinations of notifications: mailto:ADDRESS, an HTTP or HTTPS URL, or the path of a program. See
	// docs/operate/NOTIFICATIONS.md. The URLs are secrets.
	Notify          []string
	NotifyHeartbeat string        // a URL that gets a request each minute while all is well; "" = none
	NotifyDelay     time.Duration // how long a problem has to last before it is announced; 0 = a minute
	NotifyProxy     string        // URL of the proxy for notifications, which can have a password; "" = that of the environment

	EventsAge time.Duration // how long this node keeps the events of the cluster; 0 = 400 days

	Gossip bool // membership and hints by gossip; without it changes arrive later, and everything else works

	// Intervals. Each can be set down to milliseconds.
	Heartbeat   time.Duration // a node renews its link actual-NODE/time this often
	AliveWindow time.Duration // a peer without contact for longer counts as unreachable
	Publish     time.Duration // progress links change at most this often
	Scan        time.Duration // a worker checks its resource this often when nothing wakes it; an idle one less often
	AntiEntropy time.Duration // tree digests are compared this often, also while the change feeds work
	RetryMin    time.Duration // first pause before a retry; it doubles, with jitter ...
	RetryMax    time.Duration // ... up to this
	// a starting node waits this long for unreachable members before it becomes primary, and at least 2 x RetryMax; 0 =
	// not at all. It also limits the wait for the links that follow the designation of a failover
	FirstContact time.Duration
	// StartAloneAfter limits the further wait of a primary for members that can have been promoted while it was down; 0 =
	// no limit
	StartAloneAfter time.Duration
	SyncInterval    time.Duration // the log is synced this often in the background; peers can fetch only what is synced
	SpaceInterval   time.Duration // free space is checked this often
	// EmergencyHold is the shortest duration of emergency mode. With a quota, a file system can report free space that
	// logs do not get.
	EmergencyHold time.Duration
	WritebackAge  time.Duration // dirty data older than this is written to the disk
	DiscardZeroes []string      // patterns (path.Match) of disks that read zeroes after a discard although the kernel does not say so
	PageCache     int64         // bytes of the page cache that writes to all logs and disks may fill; 0: no limit
	ChecksumCache int64         // bytes of memory for the checksums of all disks; 0: each is read when it is needed
	VerifyRate    int64         // bytes per second that scrubs read from all disks together, and repair; 0: no limit
	IndexMemory   int64         // bytes for the index of dirty data, per resource; writers wait beyond it
	// DiskGracePeriod is how long a role change waits for a disk that completes no writes, and how long a stopping marsd
	// waits for a slow one. They go on without it: the log has everything.
	DiskGracePeriod time.Duration
	// DiskDeadline is how long a disk may give no answer until it counts as failed; 0: the default.
	DiskDeadline time.Duration

	FS  vfs.FS
	Now func() time.Time // wall clock; tests make it jump
	Log *slog.Logger

	// Replaced by the cluster simulation (cluster/sim). Zero values mean the real ones.
	Network transport.Network // sockets of data and gossip
	// deadlines and limits of connections; zero fields mean their defaults
	Transport  transport.Config
	Identity   *transport.Identity                                // instead of one made from the secret
	OpenExport func(device.ExportConfig) (export.Exported, error) // instead of an NBD export
	// instead of the network, for the requests of notifications
	NotifyTransport http.RoundTripper
	// instead of the machine, it tells notifications whether a disk exists
	DiskPresent func(path string) bool
	// sizes of the parts that resyncs compare and copy; equal on all nodes
	SyncSizes device.SyncSizes
	// instead of one of PageCache bytes; it may be smaller than these can be
	CacheBudget *pagecache.Budget
	// BlockDevices are the devices of the kernel; nil: none, clients use the sockets.
	BlockDevices export.BlockDevices
	FuseDevices  export.FuseMaker // makes devices for marsadm attach-fuse where there are no BlockDevices; nil: none
	Inherited    export.Handed    // parts of devices that an earlier marsd has handed over, which Run uses up; nil: no reload
	TreePoll     time.Duration    // poll interval of a tree whose file layer has no change events
}

// Formats of this node's logs. marsd and marsadm read both.
const (
	LogNative = "native" // records up to 31.5 KiB; TRIM and WRITE_ZEROES are one record each, which the original skips
	// only writes of whole sectors, in records of at most 4 KiB; TRIM and WRITE_ZEROES become writes of compressed
	// zeros
	LogKernel = "kernel"
)

// Modes of NBDTLS.
const (
	TLSRequire = "require" // clients without TLS are refused; the zero value means this, too
	TLSOn      = "on"      // for clients that ask for it
	TLSOff     = "off"
)

// NBDTLS configures TLS of the NBD port. Without files its certificates are derived from the cluster secret
// (transport.NBDAuthority).
type NBDTLS struct {
	Mode          string // TLSRequire, TLSOn or TLSOff
	Cert, Key, CA string // PEM files: the server's certificate and key, and the authority of its clients
}

// derived reports whether the certificates follow from the cluster secret.
func (t NBDTLS) derived() bool { return t.Mode != TLSOff && t.Cert == "" }

func (t NBDTLS) validate() error {
	switch t.Mode {
	case "", TLSRequire, TLSOn, TLSOff:
	default:
		return fmt.Errorf("TLS of the NBD port is %q, want %s, %s or %s", t.Mode, TLSRequire, TLSOn, TLSOff)
	}
	given := 0
	for _, f := range []string{t.Cert, t.Key, t.CA} {
		if f != "" {
			given++
		}
	}
	if given != 0 && given != 3 {
		return errors.New("TLS of the NBD port with own certificates needs all of certificate, key and authority of the clients")
	}
	if given != 0 && t.Mode == TLSOff {
		return errors.New("TLS of the NBD port is off, but certificates are given")
	}
	return nil
}

// defaultPublish is the default of Config.Publish. With another value, progress links are never batched.
const defaultPublish = 100 * time.Millisecond

// DefaultConfig returns the settings of a node with name and root.
func DefaultConfig(root, node string) Config {
	return Config{
		Root: root, Node: node,
		Bind:            net.JoinHostPort("0.0.0.0", strconv.Itoa(defaultPort)),
		SecretFile:      "/etc/mars/secret",
		NBDDir:          "/run/mars",
		LogFormat:       LogNative,
		LogRotateSize:   plan.DefaultRotateSize,
		MaxLinks:        defaultMaxLinks,
		Gossip:          true,
		Reserves:        space.DefaultReserves(),
		Emergency:       true,
		Throttle:        device.Throttle{EndPercent: 90, RateKB: 10000}, // the values of the original; without a StartPercent it is off
		SpaceInterval:   100 * time.Millisecond,
		EmergencyHold:   10 * time.Second,
		Heartbeat:       time.Second,
		AliveWindow:     30 * time.Second, // the original's alive_window
		Publish:         defaultPublish,
		Scan:            time.Second,
		AntiEntropy:     time.Minute,
		RetryMin:        200 * time.Millisecond,
		RetryMax:        5 * time.Second,
		FirstContact:    5 * time.Second,
		SyncInterval:    10 * time.Millisecond,
		WritebackAge:    2 * time.Second,
		PageCache:       512 << 20,
		ChecksumCache:   256 << 20,
		VerifyRate:      100 << 20,
		IndexMemory:     128 << 20,
		DiskGracePeriod: 20 * time.Second,
		DiskDeadline:    device.DefaultEngineConfig().DiskDeadline,

		NBDDeadTimeout: kernel.DefaultConfig().DeadConn,
		NotifyDelay:    conf.DefaultNotifyDelay,
		EventsAge:      eventlog.DefaultAge,

		FS:  vfs.OS,
		Now: time.Now,
		Log: slog.Default(),
	}
}

// Validate returns all errors in the configuration.
func (c *Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	c.validateNode(bad)
	c.validateIntervals(bad)
	c.validateParts(bad)
	c.validateStorage(bad)
	return errors.Join(errs...)
}

// validateNode reports the errors in the name, disks, root, address and secret of the node.
func (c *Config) validateNode(bad func(format string, args ...any)) {
	if err := symlinktree.ValidName(c.Node); err != nil {
		bad("node name: %w", err)
	}
	for _, pattern := range c.DiscardZeroes {
		if _, err := path.Match(pattern, ""); err != nil {
			bad("disks with discard %q: %w", pattern, err)
		}
	}
	if c.Root == "" || c.Root[0] != '/' {
		bad("root %q is not an absolute path", c.Root)
	} else if st, err := c.statRoot(); err != nil {
		bad("root: %w", err)
	} else if !st.IsDir() {
		bad("root %s is not a directory", c.Root)
	}
	if _, _, err := peers.SplitAddr(c.Bind); err != nil {
		bad("bind: %w", err)
	}
	if c.Secret == "" && c.SecretFile == "" && c.Identity == nil {
		bad("no cluster secret: name its file")
	}
}

// validateIntervals reports each interval that is not positive.
func (c *Config) validateIntervals(bad func(format string, args ...any)) {
	for name, d := range map[string]time.Duration{"heartbeat": c.Heartbeat, "alive window": c.AliveWindow, "publish": c.Publish,
		"scan": c.Scan, "anti-entropy": c.AntiEntropy, "retry minimum": c.RetryMin, "retry maximum": c.RetryMax, "space": c.SpaceInterval} {
		if d <= 0 {
			bad("interval %s must be positive", name)
		}
	}
}

// validateParts reports the errors in the settings of reserves, throttle, NBD server, transport and services.
func (c *Config) validateParts(bad func(format string, args ...any)) {
	if err := c.Reserves.Validate(); err != nil {
		bad("%w", err)
	}
	if err := c.Throttle.Validate(); err != nil {
		bad("%w", err)
	}
	if c.NBDDefaultExport != "" {
		if err := symlinktree.ValidName(c.NBDDefaultExport); err != nil {
			bad("default export of the NBD port: %w", err)
		}
	}
	if err := c.nbdConfig().Validate(); err != nil {
		bad("%w", err)
	}
	if err := c.Transport.Validate(); err != nil {
		bad("%w", err)
	}
	if err := c.NBDTLS.validate(); err != nil {
		bad("%w", err)
	}
	if _, err := conf.ParseAllowance(c.AllowServices); err != nil {
		bad("allowed services: %w", err)
	}
	if _, err := conf.ParseDestinations(c.Notify, c.NotifyHeartbeat); err != nil {
		bad("notifications: %w", err)
	}
	if _, err := conf.ParseProxy(c.NotifyProxy); err != nil {
		bad("notifications: %w", err)
	}
	if c.NotifyDelay != 0 && (c.NotifyDelay < time.Second || c.NotifyDelay > time.Hour) {
		bad("the delay of notifications is %v, and not between 1s and 1h", c.NotifyDelay)
	}
	if c.EventsAge != 0 && c.EventsAge < eventlog.MinAge {
		bad("the age of events is %v, and has to be at least a day", c.EventsAge)
	}
}

// validateStorage reports the errors in the settings of logs, page cache, snapshots and disks.
func (c *Config) validateStorage(bad func(format string, args ...any)) {
	if c.LogFormat != LogNative && c.LogFormat != LogKernel {
		bad("log format %q, want %s or %s", c.LogFormat, LogNative, LogKernel)
	}
	if c.PageCache != 0 && c.PageCache < pagecache.MinLimit {
		bad("page cache of %d bytes is too small: want at least %dM, or 0 for no limit", c.PageCache, pagecache.MinLimit>>20)
	}
	if err := c.checkSnapshotDir(); err != nil {
		bad("snapshot directory %q: %w", c.SnapshotDir, err)
	}
	if c.DiskDeadline != 0 && c.DiskDeadline < time.Millisecond {
		bad("disk deadline %v is less than 1ms", c.DiskDeadline)
	}
	if c.LogRotateSize < 0 {
		bad("log rotate size %d is negative", c.LogRotateSize)
	}
}

// discardZeroes reports whether a disk matches Config.DiscardZeroes.
func (c *Config) discardZeroes(disk string) bool {
	return slices.ContainsFunc(c.DiscardZeroes, func(pattern string) bool {
		match, _ := path.Match(pattern, disk)
		return match
	})
}

func (c *Config) statRoot() (fs.FileInfo, error) {
	if c.FS != vfs.OS && c.FS != nil {
		return c.FS.Lstat(c.Root)
	}
	return os.Stat(c.Root)
}

// secret reads the newest secret of the cluster.
func (c *Config) secret() (transport.Secret, error) {
	list, err := c.secrets()
	if err != nil {
		return nil, err
	}
	return list[len(list)-1], nil
}

// secrets reads all secrets of the cluster, the oldest first. While the cluster changes its secret there are two.
func (c *Config) secrets() (list []transport.Secret, err error) {
	if c.Secret != "" {
		list = make([]transport.Secret, 1)
		list[0], err = transport.ParseSecret(c.Secret)
	} else if err = transport.CheckOutside(c.Root, c.SecretFile); err != nil {
		return nil, err
	} else {
		list, err = transport.LoadSecrets(c.SecretFile)
	}
	if err != nil {
		return nil, fmt.Errorf("cluster secret: %w; %s", err, c.secretAdvice(err))
	}
	return list, nil
}

// nbdAuthority issues certificates by the first secret, and admits clients with certificates of any of them.
func nbdAuthority(list []transport.Secret) (*transport.NBDAuthority, error) {
	a, err := transport.NewNBDAuthority(list[0])
	if err != nil {
		return nil, err
	}
	for _, s := range list[1:] {
		b, err := transport.NewNBDAuthority(s)
		if err != nil {
			return nil, err
		}
		a.Admit(b)
	}
	return a, nil
}

// secretAdvice returns what to do about a secret that cannot be used.
func (c *Config) secretAdvice(err error) string {
	switch {
	case c.Secret != "":
		return "MARS_SECRET has to be the file of the secret, or its 64 digits"
	case errors.Is(err, fs.ErrNotExist):
		return "marsadm create-cluster makes it; to join a cluster copy it from a node of that (mode 0600), " +
			"or name another file with --secret"
	case errors.Is(err, fs.ErrPermission):
		return "run as its owner, or name another file with --secret"
	}
	return fmt.Sprintf("copy it again from a node of the cluster: %s, mode 0600, outside of %s", c.SecretFile, c.Root)
}

// WriteNBDClient writes the certificate files that an NBD client of another program needs for the NBD ports of this
// cluster, under the names that such clients expect. See docs/reference/NBD.md.
func (c *Config) WriteNBDClient(dir, name string) error {
	list, err := c.secrets()
	if err != nil {
		return err
	}
	slices.Reverse(list) // issued by the newest secret, the files stay valid when the old one is removed
	a, err := nbdAuthority(list)
	if err != nil {
		return err
	}
	return a.WriteClient(dir, name)
}

// Reload applies the settings that can change while the node runs. The others need a restart, which costs clients a
// pause.
func (n *Node) Reload(c Config) {
	n.workers.SetRotateSize(c.LogRotateSize)
	n.workers.SetVerifyRate(c.VerifyRate)
	n.notifier.Configure(c.notifySettings())
	n.log.Info("settings reloaded", "log-rotate-size", c.LogRotateSize, "verify-rate", c.VerifyRate)
	n.workers.WakeAll()
}

// checkSnapshotDir returns an error for a SnapshotDir that cannot work. The directory need not exist yet: a missing
// mount must not keep marsd from replicating.
func (c *Config) checkSnapshotDir() error {
	switch rel, _ := filepath.Rel(c.Root, c.SnapshotDir); {
	case c.SnapshotDir == "":
	case !filepath.IsAbs(c.SnapshotDir):
		return errors.New("it is not an absolute path")
	case filepath.IsLocal(rel):
		return errors.New("it is inside the root, where snapshots are without this setting")
	}
	return nil
}

// roomTimeout limits the wait for the free space of SnapshotDir. Without an answer the space counts as sufficient.
const roomTimeout = 5 * time.Second

// roomFS returns the file layer that tells the free space for snapshots.
func (c *Config) roomFS() vfs.FS {
	if c.SnapshotDir == "" {
		return c.FS
	}
	return vfs.NewTimed(c.FS, c.SnapshotDir, roomTimeout, func() bool { return true })
}
