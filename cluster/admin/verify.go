package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
)

// VerifyOptions are the options of Verify. A large disk needs a longer Timeout than the default.
type VerifyOptions struct {
	Options
	// Repair corrects the sectors for which the majority or the log tells the right content. It changes
	// no other sector, and Verify then fails with CodeDifferent. With Force the content of the primary wins.
	Repair bool
	// From names the member whose content wins in a repair, after its corrupt blocks were healed. Only From and Force
	// accept a block that no member can heal.
	From string
}

// VerifyResult is the result of Verify. It is also valid with an error.
type VerifyResult struct {
	Result
	Copies []Copy // one for each member; nil if the operation has not waited until the end
}

// Copy is what a scrub has shown about the copy of one member.
type Copy struct {
	Host string
	// Outcome is "equal", "repaired", "different", "unproven" or "skipped". Reason is a code for the last three. Later
	// releases can add values; docs/reference/CLI-JSON.md lists them.
	Outcome, Reason string
	Text            string // both in words
	// Different is the number of bytes that are known to differ or to be unreadable. Ranges has the first of them.
	Different int64
	Ranges    []Range
	Repaired  int64 // bytes
}

// Range is a part of a device.
type Range struct {
	Offset, Length int64 // bytes
	// Device names the volume: db, or db.wal. It is empty if the resource has never had a further volume.
	Device string
}

// Verify runs a scrub: it compares the disks of all members at one log position while the device is in use. If a scrub
// is running, it waits for that one. The error has CodeDifferent if a copy differs or cannot be read, or
// if all copies have changed without a write. Otherwise it has CodeIncomplete if a member has not taken part. After
// CodeTimeout the scrub goes on.
func (c *Client) Verify(ctx context.Context, res string, o VerifyOptions) (r VerifyResult, err error) {
	r.Result, err = c.onResource(ctx, "verify", res, rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		copies, err := ops.Verify(ctx, s, o.Repair, o.From)
		for _, one := range copies {
			r.Copies = append(r.Copies, copyOf(one))
		}
		return err
	})
	return r, err
}

func copyOf(c schema.VerifiedCopy) Copy {
	out := Copy{Host: c.Host, Outcome: string(c.Outcome), Reason: string(c.Reason), Text: c.Text, Repaired: c.Repaired}
	if c.Defect != nil {
		out.Different = c.Defect.Bytes
		for _, r := range c.Defect.Ranges {
			out.Ranges = append(out.Ranges, Range{r.Off, r.Len, r.Device})
		}
	}
	return out
}

// StopVerify cancels the scrub that is running, if there is one.
func (c *Client) StopVerify(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "verify-stop", res, rules.Access{}, o, ops.StopVerify)
}

// SetVerifyInterval lets the primary start a scrub whenever the last one is that old. 0 turns the schedule off.
func (c *Client) SetVerifyInterval(ctx context.Context, res string, interval time.Duration, o Options) (Result, error) {
	return c.set(ctx, setting.VerifyInterval.Row, res, o, func(_ context.Context, s *control.Session) error {
		return ops.SetVerifyInterval(s, interval)
	})
}
