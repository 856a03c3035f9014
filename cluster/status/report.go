package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/logfile"
	"mars/symlinktree"
)

// Report is the state of one resource on one host: `marsadm view --json` prints it, check and why derive their findings
// from it. docs/reference/CLI-JSON.md explains the keys. Unknown values are null.
type Report struct {
	Resource string `json:"resource"`
	Host     string `json:"host"`
	Kind     string `json:"kind"` // member, guest or none

	SizeBytes         int64    `json:"size_bytes"` // of all volumes
	BlockSize         *int64   `json:"block_size_bytes"`
	Members           []string `json:"members"`
	Guests            []string `json:"guests"`
	DesignatedPrimary *string  `json:"designated_primary"`
	ActualPrimaries   []string `json:"actual_primaries"`
	PrimaryNewsAge    *float64 `json:"primary_news_age_seconds"`

	DiskState        string `json:"disk_state"`
	ReplicationState string `json:"replication_state"`
	Flags            string `json:"flags"`
	Role             string `json:"role"`
	WantedRole       string `json:"wanted_role"`
	Consistent       bool   `json:"consistent"`
	Orphan           bool   `json:"orphan"`
	// BehindHole is the member in whose history there is a gap after the position of this disk.
	BehindHole *string `json:"behind_hole"`
	Emergency  bool    `json:"emergency"`

	Disk     DiskReport       `json:"disk"`
	Device   DeviceReport     `json:"device"`
	Wanted   ActivityReport   `json:"wanted"`
	Active   ActivityReport   `json:"active"`
	SyncMode ModeReport       `json:"sync_mode"`
	Sync     ProgressReport   `json:"sync"`
	Fetch    ProgressReport   `json:"fetch"`
	Replay   ProgressReport   `json:"replay"`
	Delay    float64          `json:"replay_delay_seconds"` // see ReplicaState.ReplayDelay
	Log      LogReport        `json:"log"`
	Split    *SplitReport     `json:"split_brain"`
	Unknown  *string          `json:"history_unknown"`
	Messages []MessageReport  `json:"messages"`
	Broken   []BrokenReport   `json:"broken_links"`
	Hints    map[string]int64 `json:"hints"`
	Replicas []ReplicaReport  `json:"replicas"` // the other members

	Volumes    []VolumeReport       `json:"volumes,omitempty"`     // missing if there is only one
	Snapshots  []SnapshotReport     `json:"snapshots"`             // of all members
	KeptStates []KeptStateReport    `json:"kept_states,omitempty"` // of the members that are copied again
	Rehearsals []RehearsalReport    `json:"rehearsals"`            // the last one of each member, the newest first
	Timelines  []TimelineReport     `json:"timelines,omitempty"`   // of the members with retention
	Archives   []ArchiveReport      `json:"archives,omitempty"`
	Openings   []OpeningReport      `json:"openings,omitempty"`
	Checksums  []ChecksumReport     `json:"checksums,omitempty"`  // of the consistent copies
	Verify     *schema.VerifyReport `json:"verify,omitempty"`     // missing before the first verify
	Operations []OperationReport    `json:"operations,omitempty"` // the operations that have begun and not ended
	Copies     *CopiesReport        `json:"copies,omitempty"`     // missing if no number was asked for

	AutoFailover *AutoFailoverReport `json:"auto_failover,omitempty"` // missing while it is off
	Forecasts    []ForecastReport    `json:"forecasts,omitempty"`     // of the members that do not keep up
	Lost         []LostReport        `json:"lost,omitempty"`          // of the copies with lost ranges
	Service      *ServiceReport      `json:"service,omitempty"`       // missing without keys or templates
	Drills       *DrillsReport       `json:"drills,omitempty"`        // missing without the key rehearse
	HealthCheck  *HealthCheckReport  `json:"health_check,omitempty"`  // missing without that key
}

// DiskReport describes the backing disk.
type DiskReport struct {
	Path      string `json:"path"`
	Present   *bool  `json:"present"`
	SizeBytes *int64 `json:"size_bytes"`
	Error     int64  `json:"error_errno"`

	Failure string   `json:"failure,omitempty"`         // failing, full or hanging
	Reserve *float64 `json:"reserve_seconds,omitempty"` // how long a primary can take writes without it; missing: no limit is known
}

// DeviceReport describes the device that applications use.
type DeviceReport struct {
	Path          string   `json:"path"`
	Socket        *string  `json:"nbd_socket"`
	Block         *string  `json:"block_device"`
	Users         *string  `json:"users"`
	LastPause     *float64 `json:"last_pause_seconds"`
	Present       bool     `json:"present"`
	OpenCount     int64    `json:"open_count"`
	InFlight      int64    `json:"in_flight"`
	Error         int64    `json:"error_errno"`
	Ops           int64    `json:"operations_per_second"`
	Rate          int64    `json:"rate_bytes_per_second"`
	WriteRate     int64    `json:"write_rate_bytes_per_second"`
	MountPoint    string   `json:"mount_point"`
	CompletionAge *float64 `json:"last_completion_age_seconds"`
}

// ActivityReport tells what is switched on, or what is running.
type ActivityReport struct {
	Attach bool `json:"attach"`
	Sync   bool `json:"sync"`
	Fetch  bool `json:"fetch"`
	Replay bool `json:"replay"`
}

// ProgressReport is the progress of a resync, of fetch or of replay.
type ProgressReport struct {
	Pos       int64    `json:"position_bytes"`
	Size      int64    `json:"size_bytes"`
	Rest      int64    `json:"rest_bytes"`
	Rate      int64    `json:"rate_bytes_per_second"`
	Ops       int64    `json:"operations_per_second"`
	Remaining *float64 `json:"remaining_seconds"`
	Age       *float64 `json:"age_seconds"` // time since the last progress
	Lag       *float64 `json:"lag_seconds"` // delay against the designated primary
}

// LogReport describes the logs.
type LogReport struct {
	ReplayNumber int    `json:"replay_number"`
	FetchNumber  int    `json:"fetch_number"`
	KnownNumber  int    `json:"known_number"`
	Position     string `json:"replay_position"`
	DirtyBytes   int64  `json:"dirty_bytes"`
	ReplayCode   *int64 `json:"replay_code"`
	ReplayText   string `json:"replay_code_text"` // with the text after the number
	Damage       string `json:"damage"`           // POSITION,BYTES, or empty
	LocalBytes   int64  `json:"local_bytes"`
	FreeableSize int64  `json:"deletable_bytes"`
}

// SplitReport describes a split brain.
type SplitReport struct {
	Hosts  [2]string `json:"hosts"`
	After  string    `json:"after_position"`
	Lost   [2]int64  `json:"diverging_bytes"`
	Reason string    `json:"reason"`
	Age    *float64  `json:"age_seconds"`
	// CreatedTwice: both have created the resource and have nothing in common, so the whole disk of one of them is
	// lost.
	CreatedTwice bool `json:"created_twice"`
	// Unlogged: the host may also have unlogged writes, for example of emergency mode. Lost does not count them.
	Unlogged [2]bool `json:"unlogged_writes"`
}

// BrokenReport is a link that is ignored, because its value is invalid.
type BrokenReport struct {
	Path  string `json:"path"`
	Error string `json:"error"`
}

// MessageReport is one message of marsd.
type MessageReport struct {
	Key   string   `json:"key"`
	Level string   `json:"level"` // error, warning or info
	Text  string   `json:"text"`
	Age   *float64 `json:"age_seconds"`
}

// Report collects the report of host for the resource of the context.
func (c *Context) Report(host string) *Report {
	a := c.Amounts(host)
	r := &Report{
		Resource: c.Res, Host: host, Kind: "none",
		SizeBytes: c.Size(), Members: emptyNotNil(Members(c.Tree, c.Res)), Guests: emptyNotNil(Guests(c.Tree, c.Res)),
		ActualPrimaries: emptyNotNil(c.actualPrimaries()),
		DiskState:       c.Diskstate(host), ReplicationState: c.Replstate(host), Flags: c.Flags(host),
		Role: c.Role(host), WantedRole: c.TodoRole(host),
		Consistent: c.Consistent(host, true), Orphan: c.Orphan(host), Emergency: c.is(schema.HasEmergency, host),
		Wanted: ActivityReport{c.is(schema.Attach, host), c.is(schema.AllowSync, host),
			c.is(schema.Connect, host), c.is(schema.AllowReplay, host)},
		Active: ActivityReport{c.is(schema.IsAttached, host), c.is(schema.IsSyncing, host),
			c.is(schema.IsCopying, host), c.is(schema.IsReplaying, host)},
		Hints: map[string]int64{}, Replicas: c.Replicas(host), Delay: c.replayDelay(host),
	}
	r.BlockSize = unlessZero(c.BlockSize())
	switch {
	case IsMember(c.Tree, c.Res, host):
		r.Kind = "member"
	case slices.Contains(r.Guests, host):
		r.Kind = "guest"
	}
	if p := c.Designated(); p != "" {
		r.DesignatedPrimary = &p
		r.PrimaryNewsAge = c.Contact(p).seconds()
	}
	r.BehindHole = unlessZero(c.BehindHole(host))
	r.addIO(c, host)
	r.addAttachments(c)
	pos, size := c.SyncAmounts(host)
	r.SyncMode, r.Verify = c.SyncMode(), c.Verify()
	r.addOperations(c)
	if pool.PolicyOf(c.Tree, c.Resource()).Copies > 0 {
		r.Copies = c.Copies()
	}
	r.Sync = c.progressReport(host, "sync", "sync", pos, size, c.SyncRest(host))
	r.Fetch = c.progressReport(host, "fetch", "file", a.FetchPos, a.WorkSize, a.FetchRest())
	r.Replay = c.progressReport(host, "replay", "replay", a.ReplayPos, a.FetchPos, a.ReplayRest())
	r.Log = LogReport{ReplayNumber: a.ReplayNr, FetchNumber: a.FetchNr, KnownNumber: a.WorkNr,
		ReplayText: schema.ReplayCode.Of(c.Resource(), host).Text(c.Tree)}
	if r.Log.ReplayText != "" {
		code := int64(schema.ReplayCode.Of(c.Resource(), host).Get(c.Tree).Code)
		r.Log.ReplayCode = &code
	}
	if rep, ok := schema.Replay.Of(c.Resource(), host).Lookup(c.Tree); ok {
		r.Log.Position, r.Log.DirtyBytes = rep.String(), rep.Len
	}
	if d := schema.LogDamage.Of(c.Resource(), host).Read(c.Tree); d.State != schema.Empty {
		r.Log.Damage = d.Text
	}
	if host == c.Node {
		r.Log.LocalBytes, r.Log.FreeableSize = c.LogBytes(false), c.LogBytes(true)
	}
	r.addSplit(c)
	r.Forecasts = forecasts(c, r.Members)
	r.Lost = badBlocks(c, r.Members)
	r.Checksums = checksums(c, r.Members)
	r.AutoFailover = autoFailover(c, r.Members)
	r.Service = Service(c, r.Members)
	r.Drills = c.drills(r.Members)
	r.HealthCheck = c.healthCheck(r.Members)
	r.KeptStates = preResyncSnapshots(c, r.Members)
	r.Snapshots, r.Rehearsals = c.Snapshots(r.Members...), rehearsals(c, r.Members)
	r.Timelines, r.Archives = c.Timelines(r.Members...), c.Archives(r.Members...)
	r.Messages = c.reportMessages(message.Of(c.Resource(), host))
	r.Broken = brokenLinks(c.AsWritten(), schema.ResourceDir.Of(c.Resource()).Path, schema.ResourceDefaultsDir.Of(c.Resource()).Path,
		schema.StatusDir.Of(c.Resource(), host).Path, schema.TodoDir.Of(c.Resource(), host).Path)
	for _, e := range setting.Substitutes(c.AsWritten(), c.Resource(), host) {
		text, _ := c.AsWritten().Get(e.Path)
		r.Broken = appendIfBroken(r.Broken, e.Path, text)
	}
	r.addVolumes(c)
	return r
}

// addVolumes adds the volumes, and the hints about their disks.
func (r *Report) addVolumes(c *Context) {
	list := c.Volumes(r.Host)
	if len(list) > 1 {
		r.Volumes = list
	}
	for _, v := range list {
		unused, possible := c.SpareSpace(v)
		if unused > 0 {
			r.Hints["unused_disk_bytes"] += unused
		}
		if possible > 0 {
			r.Hints["resize_possible_bytes"] += possible
		}
	}
}

// brokenLinks lists the links with invalid values in directories.
func brokenLinks(t symlinktree.Reader, dirs ...string) []BrokenReport {
	out := []BrokenReport{}
	for _, dir := range dirs {
		for _, e := range t.List(dir) {
			out = appendIfBroken(out, e.Path, e.Value)
		}
	}
	return out
}

// appendIfBroken appends a report if text is no valid value for the link at path.
func appendIfBroken(list []BrokenReport, path, text string) []BrokenReport {
	if err := symlinktree.CheckValue(path, text); err != nil {
		return append(list, BrokenReport{path, err.Error()})
	}
	return list
}

func (r *Report) addIO(c *Context, host string) {
	r.Disk = DiskReport{Path: schema.Disk.Of(c.Resource(), host).Get(c.Tree), Error: schema.DiskError.Of(c.Resource(), host).Get(c.Tree)}
	r.Disk.Failure = string(diskstate.Of(c.Tree, c.Resource(), host).Kind)
	if reserve, known := diskstate.ReserveOf(c.Tree, c.Resource(), host); known && reserve.Least() != diskstate.Unlimited {
		r.Disk.Reserve = wording.Seconds(reserve.Least())
	}
	if p := c.HasDisk(host); p != "" {
		there := p == "1"
		r.Disk.Present = &there
	}
	r.Disk.SizeBytes = optional(c.Tree, schema.DiskSize.Of(c.Resource(), host), 1)
	r.Device = DeviceReport{Path: c.Device(host), Present: c.DevicePresent(host),
		OpenCount: schema.OpenCount.Of(c.Resource(), host).Get(c.Tree), InFlight: schema.InFlight.Of(c.Resource(), host).Get(c.Tree),
		Error: schema.LogError.Of(c.Resource(), host).Get(c.Tree), Ops: c.OpsRate(host, "if"), Rate: c.Rate(host, "if"),
		WriteRate: c.WriteRate(host)}
	r.Device.Socket = unlessZero(schema.Socket.Of(c.Resource(), host).Get(c.Tree))
	r.Device.Block = unlessZero(c.blockDevice(host))
	r.Device.Users = unlessZero(c.DeviceUsers(host))
	if pause, ok := schema.DevicePause.Of(c.Resource(), host).Lookup(c.Tree); ok {
		r.Device.LastPause = wording.Seconds(pause)
	}
	if m, ok := c.Mounted(host); ok {
		r.Device.MountPoint = m.Point
	}
	if done, ok := schema.SlowRequest.Of(c.Resource(), host).Lookup(c.Tree); ok {
		r.Device.CompletionAge = wording.Seconds(c.Since(done, schema.SlowRequest.Of(c.Resource(), host).Path))
	}
}

// addAttachments adds the remote attachments. The device of a diskless client that is not primary is in no other links.
func (r *Report) addAttachments(c *Context) {
	r.Openings = attachments(c)
	s := schema.Opened.Of(c.Resource(), r.Host).Get(c.Tree)
	if s.Socket == "" || r.Device.Present {
		return
	}
	r.Device = DeviceReport{Path: cmp.Or(s.Device, s.Socket), Socket: &s.Socket, Block: unlessZero(s.Device), Users: unlessZero(s.Users),
		Present: !c.Silent(r.Host), OpenCount: s.OpenCount, LastPause: r.Device.LastPause}
	if m, ok := c.mountOf(r.Host, r.Device.Path); ok {
		r.Device.MountPoint = m.Point
	}
}

func (c *Context) progressReport(host, what, kind string, pos, size, rest int64) ProgressReport {
	p := ProgressReport{Pos: pos, Size: size, Rest: rest, Rate: c.Rate(host, kind),
		Ops: c.OpsRate(host, kind)}
	if left := Remain(rest, p.Rate); left >= 0 {
		p.Remaining = &left
	}
	if what != "sync" {
		if s := c.StampOf(host, what); s != 0 {
			p.Age = wording.Seconds(c.Age(s))
		}
		if lag, known := c.Lag(host, what); known {
			p.Lag = &lag
		}
	}
	return p
}

func (r *Report) addSplit(c *Context) {
	s := c.Split()
	if s.Unknown {
		r.Unknown = &s.Reason
	}
	if !s.Found {
		return
	}
	r.Split = &SplitReport{Hosts: [2]string{s.Host1, s.Host2}, After: s.After, Lost: [2]int64{s.Amount1, s.Amount2},
		Reason: s.Reason, CreatedTwice: s.CreatedTwice}
	r.Split.Unlogged = [2]bool{c.history().HasUnlogged(s.Host1, s.Host2), c.history().HasUnlogged(s.Host2, s.Host1)}
	if at, err := logfile.ParsePosition(s.After); err == nil {
		if st := c.ForkStamp(symlinktree.Replay{Seq: at.Log.Seq, Origin: at.Log.Host, Min: at.Offset}); st > 0 {
			r.Split.Age = wording.Seconds(c.Age(st))
		}
	}
}

// reportMessages lists the messages of a source. A broken one is shown as it is written.
func (c *Context) reportMessages(source message.Source) []MessageReport {
	out := []MessageReport{}
	for _, e := range c.Tree.List(source.Dir()) {
		key, isReason, ok := message.KeyOf(e.Path)
		if !ok || isReason || !Says(key, e.Value, e.Stamp) {
			continue
		}
		m := MessageReport{Key: key, Level: "info", Text: e.Value}
		switch {
		case strings.HasPrefix(key, "err-"):
			m.Level = "error"
		case strings.HasPrefix(key, "wrn-"):
			m.Level = "warning"
		}
		if v := source.Read(c.Tree, key); v.State == schema.Present {
			m.Text, m.Age = v.V.Text, wording.Seconds(c.Since(v.V.Real, e.Path))
		}
		out = append(out, m)
	}
	return out
}

// NodeReport is the state of the host of the context as a whole.
type NodeReport struct {
	Node        string          `json:"node"`
	Host        string          `json:"host"`
	UUID        string          `json:"cluster_uuid"`
	Hosts       []string        `json:"cluster_hosts"`
	Running     bool            `json:"marsd_running"`
	NewsAge     *float64        `json:"news_age_seconds"`
	Emergency   int64           `json:"emergency_level"`
	RestSpace   *int64          `json:"rest_space_bytes"`
	TotalSpace  *int64          `json:"total_space_bytes"`
	UsedInodes  *int64          `json:"used_inodes_percent"`
	LamportSlip float64         `json:"lamport_slip_seconds"`
	Messages    []MessageReport `json:"messages"`
	Broken      []BrokenReport  `json:"broken_links"`
	Pools       []PoolReport    `json:"pools,omitempty"`
	Voters      *VotersReport   `json:"voters,omitempty"`
	SentBytes   int64           `json:"sent_bytes,omitempty"` // of logs and syncs since marsd started
	LineBytes   int64           `json:"line_bytes,omitempty"` // the same after compression

	Saturated []SaturationReport `json:"saturated_networks,omitempty"` // the peers to which the network is the limit

	exactSpace bool // RestSpace was measured and is not rounded to GiB
}

// NodeReport collects the report of the host of the context.
func (c *Context) NodeReport() *NodeReport {
	r := &NodeReport{Node: c.Node, Host: c.Host, UUID: schema.UUID.Get(c.Tree), Hosts: emptyNotNil(Hosts(c.Tree)),
		Running: c.DaemonRuns(), Emergency: schema.SpaceLevel.Of(c.Host).Get(c.Tree),
		LamportSlip: *wording.Seconds(c.Now.Time().Sub(c.Real)), Messages: c.reportMessages(message.OfNode(c.Host)),
		Broken: brokenLinks(c.AsWritten(), "", schema.AddressDir.Path, schema.OrdersDir.Path, schema.DefaultsDir.Path, schema.HostDefaultsDir.Of(c.Host).Path,
			schema.HostStatusDir.Of(c.Host).Path)}
	for _, h := range r.Hosts {
		for _, m := range c.reportMessages(message.OfNode(h)) {
			if h != c.Host && strings.HasPrefix(m.Key, message.KeyDuplicate) {
				r.Messages = append(r.Messages, m) // a duplicate node concerns all nodes
			}
		}
	}
	if schema.Voters.Exists(c.Tree) {
		r.Voters = voters(c)
	}
	sent := schema.Sent.Of(c.Host).Get(c.Tree)
	r.SentBytes, r.LineBytes = sent.Content, sent.Line
	r.Saturated = c.saturations(r.Hosts)
	r.NewsAge = c.Contact(c.Host).seconds()
	r.UsedInodes = c.usedInodes()
	r.Pools = pools(c, c.Host)
	if c.Host == c.Node && c.FreeSpace != nil {
		if free, total, err := c.FreeSpace(); err == nil {
			r.RestSpace = &free
			r.TotalSpace = &total
			r.exactSpace = true
			return r
		}
	}
	r.RestSpace = optional(c.Tree, schema.RestSpace.Of(c.Host), 1<<30)
	r.TotalSpace = optional(c.Tree, schema.TotalSpace.Of(c.Host), 1<<30)
	return r
}

// optional returns the number in a link, multiplied by its unit; nil if the link is missing.
func optional(t symlinktree.Reader, link *schema.Link[int64], unit int64) *int64 {
	if !link.Exists(t) {
		return nil
	}
	n := link.Get(t) * unit
	return &n
}

// emptyNotNil replaces nil by an empty list, which JSON shows as [].
func emptyNotNil(list []string) []string {
	if list == nil {
		return []string{}
	}
	return list
}

// ModeReport tells for which other members a FLUSH of the primary waits.
type ModeReport struct {
	Wanted string `json:"wanted"`
	// Active is the mode in force at the designated primary; nil if it has not published one.
	Active *string `json:"active"`
	// Degraded is for how many seconds members have lacked writes that a FLUSH has confirmed.
	Degraded *float64 `json:"degraded_seconds"`
	Waiting  int64    `json:"waiting_requests"`
}

// SyncMode returns the sync mode of the resource and its state at the designated primary.
func (c *Context) SyncMode() ModeReport {
	wanted := schema.SyncMode.Of(c.Resource()).Get(c.Tree)
	m := ModeReport{Wanted: wanted.String()}
	p := c.Designated()
	m.Active = unlessZero(schema.SyncModeInForce.Of(c.Resource(), p).Text(c.Tree))
	if since := schema.SyncDegraded.Of(c.Resource(), p).Get(c.Tree); since > 0 {
		m.Degraded = wording.Seconds(c.Since(since, schema.SyncDegraded.Of(c.Resource(), p).Path))
	}
	m.Waiting = schema.SyncWaiting.Of(c.Resource(), p).Get(c.Tree)
	return m
}

// BlockSize returns the logical block size of the resource in bytes; 0 if none is stored.
func (c *Context) BlockSize() int64 {
	return schema.BlockSize.Of(c.Resource()).Get(c.Tree)
}

// OperationReport is a long operation that has begun and not ended.
type OperationReport struct {
	Kind     string `json:"kind"`
	Host     string `json:"host"`     // the node that carries it out; of a handover or a move, the target
	Volume   string `json:"volume"`   // the volume that is added or removed
	Text     string `json:"text"`     // a sentence without its full stop
	Progress string `json:"progress"` // in words; empty if it has none
}

// addOperations adds the running operations. It needs r.Verify.
func (r *Report) addOperations(c *Context) {
	for _, op := range exclusion.Running(c.Tree, c.Resource()) {
		if (op.Kind == exclusion.Verify || op.Kind == exclusion.Repair) && r.Verify != nil {
			op.Progress = r.Verify.Progress
		}
		r.Operations = append(r.Operations, OperationReport{string(op.Kind), op.Host, op.Volume, op.Text, op.Progress})
	}
}
