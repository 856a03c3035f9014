package setup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// invitation is the value of --join. docs/internals/design/setup.md has its format.
type invitation struct {
	Node    string    `json:"node"`
	Cluster string    `json:"cluster"`
	Peer    string    `json:"peer"`
	Address string    `json:"address"` // of Peer
	Token   string    `json:"token"`
	Made    time.Time `json:"made"` // by the clock of Peer
	Expires time.Time `json:"expires"`

	AllowServices []string `json:"allow_services,omitempty"` // that setting of Peer

	Notify       []string `json:"notify,omitempty"`        // the names of its destinations, without programs
	SealedNotify []byte   `json:"sealed_notify,omitempty"` // those destinations

	Targets map[string]string `json:"targets,omitempty"` // their addresses by name
	sealed  []byte            // their keys and credentials
}

const invitationPrefix = "mars1."

func checksum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(nil, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

func (in *invitation) encode() (string, error) {
	head, err := json.Marshal(in)
	body := slices.Concat(head, []byte("\n"), in.sealed)
	return invitationPrefix + base64.RawURLEncoding.EncodeToString(append(checksum(body), body...)), err
}

func parseInvitation(text string) (*invitation, error) {
	text, known := strings.CutPrefix(strings.Join(strings.Fields(text), ""), invitationPrefix)
	if b, err := base64.RawURLEncoding.DecodeString(text); known && err == nil && len(b) > 4 && bytes.Equal(b[:4], checksum(b[4:])) {
		head, sealed, _ := bytes.Cut(b[4:], []byte("\n"))
		in := &invitation{sealed: sealed}
		if json.Unmarshal(head, in) == nil && symlinktree.ValidName(in.Peer) == nil && endpoint(in.Address).IsValid() && in.Token != "" {
			return in, nil
		}
	}
	return nil, &refusal.UsageError{Reason: "the value of --join is incomplete, or is not from marsadm setup of this release",
		Hint: "copy the whole line that marsadm setup --invite NODE prints on a member"}
}

type invitee struct{ node, site string }

// invitees leaves out the nodes that have joined, unless --force replaces them.
func (r *run) invitees() (list []invitee) {
	for _, word := range r.Invite {
		node, site, _ := strings.Cut(word, "=")
		if word == "" || node == r.node || slices.ContainsFunc(list, func(i invitee) bool { return i.node == node }) {
			continue
		}
		if symlinktree.ValidName(node) == nil && trust.StandingOf(r.s.Tree, node) >= trust.Backup && !r.out.Force {
			r.warn("%s is in the cluster already; --force invites a machine that replaces it", node)
			continue
		}
		list = append(list, invitee{node, cmp.Or(site, node)})
	}
	return list
}

func (r *run) inspectInvitations(context.Context) (string, error) {
	var words []string
	for _, i := range r.invitees() {
		if err := symlinktree.ValidName(i.node); err != nil {
			return "", refusal.Usage("--invite %q: %v", i.node, err)
		}
		if _, err := newPool(r.pool.Kind, r.pool.Place, i.site); err != nil {
			return "", err
		}
		words = append(words, i.node+" at site "+i.site)
	}
	if words == nil {
		return "", nil
	}
	return "invite " + strings.Join(words, ", "), ops.CheckTokenValidity(r.Valid)
}

// invite prints the command for each further node. It assumes that their storage is like that of this one.
func (r *run) invite(ctx context.Context) (err error) {
	now := r.s.Env.Now().Truncate(time.Second)
	in := invitation{Cluster: schema.UUID.Get(r.s.Tree), Peer: r.node, Address: schema.Address.Of(r.node).Get(r.s.Tree),
		Made: now, Expires: now.Add(r.Valid), AllowServices: r.allowance()}
	if in.Targets, in.sealed, err = r.sealTargets(); err != nil {
		return err
	}
	if in.Notify, in.SealedNotify, err = r.sealNotifications(); err != nil {
		return err
	}
	line := []string{"marsadm", "setup", "--vg", r.pool.Place}
	if r.pool.Kind == conf.DirPool {
		line[2] = "--dir"
	}
	if r.LogSize > 0 {
		line = append(line, "--log-size", input.FormatSize(r.LogSize))
	}
	r.s.Force = r.out.Force
	for _, i := range r.invitees() {
		in.Node = i.node
		if in.Token, err = ops.Invite(ctx, r.s, i.node, ops.InviteOptions{Valid: r.Valid}); err != nil {
			return err
		}
		text, err := in.encode()
		if err != nil {
			return err
		}
		r.out.Inform("# Run this on %s before %s:", i.node, in.Expires.Format("2006-01-02 15:04 MST"))
		command := strings.Join(lists.Map(append(line, "--site", i.site, "--join"), input.ShellWord), " ")
		r.out.Inform("%s", ops.WithToken(command, text))
	}
	return nil
}
