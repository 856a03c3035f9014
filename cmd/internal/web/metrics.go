package web

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"mars/cluster"
	"mars/cluster/status"
	"mars/internal/sys/build"
	"mars/internal/sys/latency"
	"mars/symlinktree"
)

// Counts returns counters of marsd that are in no report. *cluster.Node implements it.
type Counts interface {
	// Load returns the counters of a resource; ok is false while its disk is closed.
	Load(r symlinktree.Resource) (l cluster.Load, ok bool)
	// ClockOffsets returns how far the clocks of other nodes are ahead.
	ClockOffsets() map[string]time.Duration
	// CacheUsage returns the counters of the I/O that bypasses the page cache.
	CacheUsage() cluster.CacheUsage
}

// serveMetrics answers Prometheus.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	o, err := s.reports.get(r.Context())
	if err != nil {
		answer(w, http.StatusServiceUnavailable, err.Error())
		return
	}
	promhttp.HandlerFor(disjoint{s.process, metrics(o, s.cfg.Counts)},
		promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}).ServeHTTP(w, r)
}

// disjoint gathers from several gatherers that have no metric in common. prometheus.Gatherers would sort and check all
// metrics again, which takes long for hundreds of resources.
type disjoint []prometheus.Gatherer

func (d disjoint) Gather() (all []*dto.MetricFamily, err error) {
	for _, g := range d {
		list, failed := g.Gather()
		all, err = append(all, list...), errors.Join(err, failed)
	}
	return all, err
}

// metrics returns the metrics of a report.
func metrics(o *status.Overview, counts Counts) prometheus.Gatherer {
	scrape := prometheus.NewRegistry()
	scrape.MustRegister(&collector{o, counts})
	return scrape
}

// newProcessMetrics returns the metrics of the process: memory, processor time, files, lost messages.
func newProcessMetrics(lostMessages func() int64) prometheus.Gatherer {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewGoCollector())
	if lostMessages != nil {
		opts := prometheus.CounterOpts{Name: "mars_messages_lost_total",
			Help: "Log messages that marsd has dropped, because their reader was hanging or gone."}
		r.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return float64(lostMessages()) }))
	}
	return r
}

// metric is the description of one metric, with the type of its values.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func gauge(name, help string, labels ...string) metric {
	return metric{prometheus.NewDesc("mars_"+name, help, labels, nil), prometheus.GaugeValue}
}

func counter(name, help string, labels ...string) metric {
	return metric{prometheus.NewDesc("mars_"+name+"_total", help, labels, nil), prometheus.CounterValue}
}

// The metrics. Their help texts are their reference.
var (
	nodeInfo  = gauge("node_info", "Name of the node and version of marsd; always 1.", "node", "version")
	condition = gauge("condition", "A condition of docs/reference/CONDITIONS.md that is true now: "+
		"0 is a state, 1 a warning, 2 critical. Without the label resource, it concerns the node.", "resource", "condition")
	emergencyLevel = gauge("emergency_level", "How short the space for logs is, from 0 to 4. "+
		"From 3 on secondaries stop fetching, at 4 primaries enter emergency mode.")
	spaceFree   = gauge("space_free_bytes", "Free space in the file system of the tree and the logs.")
	spaceSize   = gauge("space_size_bytes", "Size of the file system of the tree and the logs.")
	inodesUsed  = gauge("space_inodes_used_ratio", "Share of the inodes that are in use in the file system of the tree, from 0 to 1.")
	peerUp      = gauge("peer_up", "Whether marsd on another node is reachable.", "peer")
	peerSilent  = gauge("peer_silence_seconds", "Time since the last heartbeat of another node.", "peer")
	peerDrained = gauge("peer_drained", "Another node is drained, and may be off; always 1.", "peer")
	clockAhead  = gauge("peer_clock_offset_seconds", "How far the clock of another node was ahead when it was last connected.", "peer")
	sentBytes   = counter("sent_bytes", "Bytes of logs, initial syncs and resyncs that this node has sent, before compression.")
	lineBytes   = counter("line_bytes", "Bytes of logs, initial syncs and resyncs that this node has sent, after compression.")
	logMemory   = gauge("log_memory_bytes", "Memory in which marsd keeps the recent logs of busy resources.")
	directBytes = counter("direct_written_bytes", "Bytes written to a log or to a disk that have bypassed the page cache.", "to")

	resourceInfo = gauge("resource_info", "State of a resource on this node, as marsadm view shows it; always 1.",
		"resource", "role", "disk", "replication")
	size       = gauge("resource_size_bytes", "Size of the device; with several volumes, their total size.", "resource")
	primary    = gauge("resource_primary", "Whether this node is primary.", "resource")
	consistent = gauge("resource_consistent",
		"Whether the disk of this node is a consistent copy, or can be made one at any time without other nodes.", "resource")
	emergencyMode = gauge("resource_emergency",
		"Whether this node is in emergency mode: it logs nothing, and the replicas get no new data.", "resource")
	diskFailure = gauge("disk_failure", "The disk of this node is failing, full or hanging; always 1.", "resource", "kind")
	diskReserve = gauge("disk_reserve_seconds", "How long this primary can take writes without its disk, at the present rate.", "resource")
	fetchLag    = gauge("fetch_lag_seconds", "Age of the oldest write of the primary that is not in the logs of this node: the RPO of a failover to this node.", "resource")
	fetchRest   = gauge("fetch_lag_bytes", "Bytes of log that this node has not fetched yet.", "resource")
	replayLag   = gauge("replay_lag_seconds", "Age of the oldest write of the primary that is not on the disk of this node.", "resource")
	replayRest  = gauge("replay_lag_bytes", "Bytes of log that this node has not replayed to its disk yet.", "resource")
	replicaLag  = gauge("replica_lag_seconds",
		"Age of the oldest write that is not on the disk of another member, as the primary knows it.", "resource", "replica")
	replicaRest = gauge("replica_lag_bytes", "Bytes of log that another member has not replayed yet, as the primary knows it.",
		"resource", "replica")
	syncRest    = gauge("sync_remaining_bytes", "Bytes that the initial sync or a resync still has to compare or copy.", "resource")
	logSize     = gauge("log_bytes", "Size of the logs on this node.", "resource")
	logFreeable = gauge("log_deletable_bytes", "Size of the logs on this node that no member needs.", "resource")
	clients     = gauge("device_users", "Users of the device: mounts, processes and connections.", "resource")
	inFlight    = gauge("device_requests_in_flight", "Requests to the device that have not completed yet.", "resource")

	readBytes     = counter("device_read_bytes", "Bytes that clients have read.", "resource")
	writtenBytes  = counter("device_written_bytes", "Bytes that clients have written, TRIM and WRITE_ZEROES included.", "resource")
	replicaReads  = counter("replica_reads", "Client reads that a replica has served instead of the local disk.", "resource")
	repairedBytes = counter("healed_bytes", "Bytes of bad blocks that read repair has rewritten with the data of a replica.", "resource")
	fetchedBytes  = counter("fetched_bytes", "Bytes of log fetched from other nodes.", "resource")
	replayed      = counter("replayed_bytes", "Bytes of data that replay has read from logs.", "resource")
	diskBytes     = counter("disk_written_bytes", "Bytes written from the log to the disk.", "resource")
	syncedBytes   = counter("sync_compared_bytes", "Bytes that initial syncs and resyncs have compared.", "resource")

	writeTime = prometheus.NewDesc("mars_write_duration_seconds", "Latency of a write, TRIM or WRITE_ZEROES.",
		[]string{"resource"}, nil)
	flushTime = prometheus.NewDesc("mars_flush_duration_seconds",
		"Latency of a FLUSH, or of a write with FUA, until the data is durable.", []string{"resource"}, nil)
)

// collector sends the metrics of one report to Prometheus' client library.
type collector struct {
	*status.Overview
	counts Counts
}

// Describe sends nothing: which metrics there are depends on the states of the resources.
func (*collector) Describe(chan<- *prometheus.Desc) {}

// out receives the metrics of one scrape.
type out chan<- prometheus.Metric

func (o out) put(m metric, value float64, labels ...string) {
	for i, l := range labels {
		labels[i] = strings.ToValidUTF8(l, "\uFFFD") // names of links can be anything
	}
	o <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
}

func (o out) putBool(m metric, true bool, labels ...string) {
	value := 0.0
	if true {
		value = 1
	}
	o.put(m, value, labels...)
}

// putIfKnown puts a value unless it is nil: unknown.
func putIfKnown[T float64 | int64](o out, m metric, value *T, labels ...string) {
	if value != nil {
		o.put(m, float64(*value), labels...)
	}
}

// histogram puts a histogram. In Prometheus, a bucket also counts all shorter times.
func (o out) histogram(d *prometheus.Desc, c latency.Counts, labels ...string) {
	buckets := make(map[float64]uint64, len(latency.Bounds))
	sum := uint64(0)
	for i, bound := range latency.Bounds {
		sum += c.Ranges[i]
		buckets[bound.Seconds()] = sum
	}
	sum += c.Ranges[len(latency.Bounds)]
	if sum == 0 {
		return // hundreds of devices may be idle
	}
	o <- prometheus.MustNewConstHistogram(d, sum, c.Sum.Seconds(), buckets, labels...)
}

func (o out) cacheUsage(u cluster.CacheUsage) {
	o.put(logMemory, float64(u.Buffers))
	o.put(directBytes, float64(u.DirectLog), "log")
	o.put(directBytes, float64(u.DirectDisk), "disk")
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	o, n := out(to), c.Node
	o.put(nodeInfo, 1, n.Host, build.Version())
	o.conditions("", c.Findings)
	o.pools(n.Pools)
	o.voters(n.Voters)
	o.saturations(n.Saturated)
	for _, f := range c.Unserved {
		o.put(condition, float64(f.Severity), f.Resource, f.Name)
	}
	o.put(emergencyLevel, float64(n.Emergency))
	o.put(sentBytes, float64(n.SentBytes))
	o.put(lineBytes, float64(n.LineBytes))
	o.cacheUsage(c.counts.CacheUsage())
	putIfKnown(o, spaceFree, n.RestSpace)
	putIfKnown(o, spaceSize, n.TotalSpace)
	if n.UsedInodes != nil {
		o.put(inodesUsed, float64(*n.UsedInodes)/100)
	}
	for _, p := range c.Peers {
		o.putBool(peerUp, p.Alive, p.Host)
		putIfKnown(o, peerSilent, p.NewsAge, p.Host)
		if p.Drained {
			o.put(peerDrained, 1, p.Host)
		}
	}
	for peer, ahead := range c.counts.ClockOffsets() {
		o.put(clockAhead, ahead.Seconds(), peer)
	}
	for _, r := range c.Resources {
		if r.Kind == "member" || len(r.Openings) > 0 {
			o.conditions(r.Resource, r.Findings)
			o.attachments(r.Report)
		}
		if r.Kind == "member" {
			o.resource(r.Report)
			o.forecasts(r.Report)
			o.badBlocks(r.Report)
			o.checksums(r.Report)
			o.service(r.Resource, r.Service)
			o.healthCheck(r.Resource, r.HealthCheck)
			o.copies(r.Report)
			o.autoFailover(r.Resource, r.AutoFailover)
			o.volumes(r.Report)
			o.snapshots(r.Report)
			o.timeline(r.Report)
			o.archives(r.Report)
			o.verify(r.Resource, r.Verify)
			o.operations(r.Report)
			o.load(r.Resource, c.counts)
		}
	}
}

// conditions puts each condition once, with the highest severity of its findings.
func (o out) conditions(res string, list []status.Finding) {
	worst := make(map[string]status.Severity, len(list))
	for _, f := range list {
		worst[f.Name] = max(worst[f.Name], f.Severity)
	}
	for name, severity := range worst {
		o.put(condition, float64(severity), res, name)
	}
}

func (o out) resource(r *status.Report) {
	res := r.Resource
	o.put(resourceInfo, 1, res, r.Role, r.DiskState, r.ReplicationState)
	o.put(size, float64(r.SizeBytes), res)
	if r.Device.Present {
		o.put(clients, float64(r.Device.OpenCount), res)
		o.put(inFlight, float64(r.Device.InFlight), res)
	}
	isPrimary := r.Role == "Primary"
	o.putBool(primary, isPrimary, res)
	o.putBool(consistent, r.Consistent, res)
	o.putBool(emergencyMode, r.Emergency, res)
	if r.Disk.Failure != "" {
		o.put(diskFailure, 1, res, r.Disk.Failure)
		putIfKnown(o, diskReserve, r.Disk.Reserve, res)
	}
	if isPrimary {
		for _, m := range r.Replicas {
			putIfKnown(o, replicaLag, m.Lag, res, m.Host)
			putIfKnown(o, replicaRest, m.RestBytes, res, m.Host)
		}
	} else {
		putIfKnown(o, fetchLag, r.Fetch.Lag, res)
		o.put(fetchRest, float64(r.Fetch.Rest), res)
		o.put(replayLag, r.BehindSeconds(), res)
		o.put(replayRest, float64(r.Fetch.Rest+r.Replay.Rest), res)
	}
	o.put(syncRest, float64(r.Sync.Rest), res)
	o.put(logSize, float64(r.Log.LocalBytes), res)
	o.put(logFreeable, float64(r.Log.FreeableSize), res)
}

// load puts the counters of a resource. They begin when its disk is opened.
func (o out) load(res string, counts Counts) {
	l, ok := counts.Load(symlinktree.Resource(res))
	if !ok {
		return
	}
	for _, c := range []struct {
		m metric
		n int64
	}{
		{readBytes, l.ReadBytes}, {writtenBytes, l.WriteBytes}, {fetchedBytes, l.FetchedBytes}, {replayed, l.ReplayBytes},
		{diskBytes, l.WritebackBytes}, {syncedBytes, l.SyncSame + l.SyncDifferent},
		{replicaReads, l.ReplicaReads}, {repairedBytes, l.HealedBytes},
		{healedBlocks, l.HealedBlocks}, {correctedChecksums, l.CorrectedChecksums},
	} {
		o.put(c.m, float64(c.n), res)
	}
	if l.Serves {
		o.histogram(writeTime, l.Writes, res)
		o.histogram(flushTime, l.Flushes, res)
	}
}

var operationsRunning = gauge("operations_running", "Long operations of one kind that are in progress; missing if there is none.",
	"resource", "kind")

// operations puts the number of running operations of each kind.
func (o out) operations(r *status.Report) {
	count := make(map[string]int)
	for _, op := range r.Operations {
		count[op.Kind]++
	}
	for kind, n := range count {
		o.put(operationsRunning, float64(n), r.Resource, kind)
	}
}
