package admin

import (
	"context"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// Status is the state of a resource on one host, as far as this node knows it. Its words are those of marsadm view.
type Status struct {
	Resource, Host string
	Size           int64    // bytes
	Members        []string // all hosts with a replica
	Primary        string   // the designated one; empty if there is none
	Unheard        []string // the members that marsd of this node has not heard since its start

	Role             string // like "Primary" or "Secondary"
	DiskState        string // like "UpToDate"
	ReplicationState string // like "Replicating"
	Consistent       bool   // the disk is a version of the data
	// Device is the block device for applications, else the NBD socket. It is empty while the host has no device.
	Device string
	Socket string // for NBD clients; empty while the host has no device
	// Behind is the number of bytes of log that the host is known to lack on its disk.
	Behind int64

	Conditions []Condition // what marsadm why shows

	BlockSize int64 // logical block size of the device in bytes; 0 if none is stored

	Openings []OpeningStatus // of all nodes, the oldest first

	DiskFailure string   // "failing", "full" or "hanging"; empty while the disk works
	GuestHosts  []string // the members on which SetGuests has recorded a guest

	AutoFailover bool   // automatic failover is on or paused
	Holder       string // with AutoFailover, the only member that the voters allow to serve; empty while the primary role moves
}

// OpeningStatus describes a remote attachment: a device that OpenDevice or a live handover keeps open on a node.
type OpeningStatus struct {
	Host      string
	Writes    bool   // it has the right to write
	Forwarded bool   // Host is not the primary, so the requests cross the network
	Migrate   bool   // see OpenDeviceOptions
	Stale     bool   // each request fails until CloseDevice
	Waits     bool   // it reaches no primary
	Silent    bool   // marsd on Host does not answer, so the other fields can be out of date
	OpenCount int64  // its users
	Device    string // as in Status
	Problem   string // why it is stale, waits or has no device, or why the primary role does not follow it
	ReadOnly  bool   // see OpenDeviceOptions
	Owner     string // see OpenDeviceOptions
	Stalled   bool   // a request waits for long, or has failed at its deadline
	Refuses   bool   // a write of its present users has lacked the right
}

// Condition is one reason for the state of a resource.
type Condition struct {
	Name    string // its row in docs/reference/CONDITIONS.md
	Level   string // "info", "warning" or "critical"
	Problem string
	Action  string // the commands that help; may be empty
}

// Status returns the state of a resource. It changes nothing, and marsd need not run.
func (c *Client) Status(ctx context.Context, res string, o Options) (st Status, err error) {
	o.NoWait = true
	_, err = c.onResource(ctx, "status", res, rules.Access{ReadOnly: true, AnyResource: true}, o,
		func(_ context.Context, s *control.Session) error {
			st = statusOf(s.Status().InForce())
			st.Unheard = s.Unheard(st.Members)
			return nil
		})
	return st, err
}

func statusOf(c *status.Context) Status {
	r := c.Report(c.Host)
	st := Status{
		Resource: r.Resource, Host: r.Host, Size: r.SizeBytes, Members: r.Members, Primary: c.Designated(),
		Role: r.Role, DiskState: r.DiskState, ReplicationState: r.ReplicationState, Consistent: r.Consistent,
		Behind: r.Fetch.Rest + r.Replay.Rest, BlockSize: schema.BlockSize.Of(c.Resource()).Get(c.Tree), DiskFailure: r.Disk.Failure,
	}
	st.AutoFailover = failover.RecordApplies(c.Tree, c.Resource(), r.Members)
	if record := failover.RoleRecord(c.Tree, c.Resource(), r.Members); record.Phase == schema.RoleHeld {
		st.Holder = record.Holder
	}
	if r.Device.Present {
		st.Device = r.Device.Path
		if r.Device.Socket != nil {
			st.Socket = *r.Device.Socket
		}
	}
	for _, m := range r.Members {
		if len(schema.Guests.Of(c.Resource(), m).Get(c.Tree).Names) > 0 {
			st.GuestHosts = append(st.GuestHosts, m)
		}
	}
	for _, o := range r.Openings {
		st.Openings = append(st.Openings, OpeningStatus(o))
	}
	for _, f := range status.Causes(status.Explain(c.NodeFindings(c.NodeReport()), c.Findings(r))) {
		st.Conditions = append(st.Conditions, Condition{f.Name, strings.ToLower(f.Severity.String()), f.Problem, f.Command(c.Node)})
	}
	return st
}

// Resources returns the names of all resources that this node knows.
func (c *Client) Resources(ctx context.Context) (names []string, err error) {
	_, err = c.onCluster(ctx, "status", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		names = rules.Known(s.Tree)
		return nil
	})
	return names, err
}
