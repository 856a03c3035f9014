package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The time for which an invitation is valid.
const (
	DefaultTokenValidity = 15 * time.Minute
	maxValidity          = 24 * time.Hour
)

// CheckTokenValidity refuses a time for which no invitation can be valid.
func CheckTokenValidity(span time.Duration) error {
	if span < time.Second || span > maxValidity {
		return refusal.Usage("--valid takes a time from 1s to 24h")
	}
	return nil
}

// InviteOptions are the options of Invite.
type InviteOptions struct {
	Valid     time.Duration
	Backup    bool
	Resources []string // of a backup node
}

// Invite lets a node join once, without a copy of the cluster secret. It returns the token for that node.
func Invite(ctx context.Context, s *control.Session, host string, o InviteOptions) (_ string, err error) {
	if err := symlinktree.ValidName(host); err != nil {
		return "", refusal.Usage("NODE %q: %v", host, err)
	}
	if err := CheckTokenValidity(o.Valid); err != nil {
		return "", err
	}
	switch standing := trust.StandingOf(s.Tree, host); {
	case trust.StandingOf(s.Tree, s.Node) != trust.Member || s.Host != s.Node:
		return "", refusal.New("run it on a member", "only a member can invite a node, and only in its own name")
	case len(strings.Join(o.Resources, `","`)) > maxBackupList:
		return "", refusal.Usage("too many resources for an invitation: name some now, and all with marsadm set-backup")
	case host == s.Node:
		return "", refusal.Usage("a node cannot invite itself")
	case standing >= trust.Backup && !s.Force:
		return "", refusal.Exists.New("--force invites a machine that replaces it", "%s is in the cluster already", host)
	case standing == trust.Backup && !o.Backup:
		given := cmp.Or(strings.Join(schema.Backup.Of(host).Get(s.Tree), ","), "none")
		return "", refusal.New(fmt.Sprintf("add --backup %s; to make it a member, remove it from the cluster first", given),
			"%s is a backup node, and this token would give it the cluster secret", host)
	}
	if o.Backup {
		if err := checkResources(s, o.Resources); err != nil {
			return "", err
		}
		if err := rules.CheckPinned(s.Tree); err != nil {
			return "", err
		}
	}
	if err := s.NeedDaemon(ctx); err != nil {
		return "", err
	}
	if s.DryRun {
		s.ChangeSet.NoteChange()
		role := "a member"
		if o.Backup {
			role = "a backup node, restricted to the resources: " + cmp.Or(strings.Join(o.Resources, ", "), "none")
		}
		s.Plan("would invite %s for %v as %s", host, o.Valid, role)
		return "", nil
	}
	own := schema.Key.Of(s.Node)
	err = s.Await(ctx, s.Command+" on "+s.Node, "marsd has published its key",
		[]string{schema.OrdersDir.Path}, func(t *symlinktree.Snapshot) (bool, string) {
			return own.Exists(t), ""
		})
	if err != nil {
		return "", err
	}
	token := trust.NewToken(own.Get(s.Tree).Key)
	in := schema.Invitation{
		Digest: trust.Digest(token.Password), Expires: symlinktree.Stamp(s.Env.Now().Add(o.Valid).UnixNano()),
		Backup: o.Backup, Resources: o.Resources, Replaces: schema.Key.Of(host).Text(s.Tree),
	}
	dir := schema.LocalDir.Of(s.Node)
	batch := change.Mkdirs(dir)
	for at, e := range schema.Invited.Row.In(s.Tree.List(dir.Path)) {
		if schema.Invited.Of(at.Host, at.Peer).Parse(e.Value).V.Expires.Time().Before(s.Env.Now()) {
			batch = append(batch, change.Unlink(e.Path))
		}
	}
	if err := s.Apply(append(batch, change.Set(schema.Invited.Of(s.Node, host).To(in)))); err != nil {
		return "", err
	}
	return token.String(), awaitTreeRead(ctx, s) // a script uses the token at once
}

// awaitTreeRead waits until marsd has read all links that were written so far. After the removal of a node with many
// resources, that takes seconds.
func awaitTreeRead(ctx context.Context, s *control.Session) error {
	answered, start := schema.Answered.Of(s.Node), s.Tree.Clock().Now()
	if err := s.Trigger(control.ExchangeChanges); err != nil || !answered.Exists(s.Tree) {
		return err
	}
	return s.Await(ctx, s.Where(), "marsd has read the tree", []string{schema.HostStatusDir.Of(s.Node).Path},
		func(t *symlinktree.Snapshot) (bool, string) { return answered.Get(t) > start, "marsd is busy" })
}

// JoinCommand returns the command with which an invited node joins.
func JoinCommand(s *control.Session, token string) string {
	address := input.ShellWord(schema.Address.Of(s.Node).Get(s.Tree))
	return WithToken(fmt.Sprintf("marsadm join-cluster %s %s --token", s.Node, address), token)
}

// WithToken completes a command line that ends with the option for a token. The line passes the token in the environment,
// because every user of a machine can read the arguments of a process.
func WithToken(command, token string) string {
	return fmt.Sprintf("MARS_TOKEN=%s %s env:MARS_TOKEN", input.ShellWord(token), command)
}

// maxBackupList is the most bytes of the names of the resources of a backup node: an invitation has to hold them.
const maxBackupList = 600

// checkResources refuses a list of resources for a backup node that cannot be stored. They need not exist yet.
func checkResources(s *control.Session, list []string) error {
	for _, r := range list {
		if err := symlinktree.ValidName(r); err != nil {
			return refusal.Usage("resource %q: %v", r, err)
		}
		if !rules.Exists(s.Tree, r) {
			s.Warn("there is no resource %s yet", r)
		}
	}
	return nil
}

// redeemToken lets marsd present a token to the peer. It then has the secret and the key of the peer.
func redeemToken(ctx context.Context, s *control.Session, in rules.JoinInput, text string) error {
	token, err := trust.ParseToken(text)
	if err != nil {
		return refusal.Usage("--token: %v", err)
	}
	if s.NoWait {
		return refusal.Usage("--token needs a running marsd, so it does not work with --no-wait")
	}
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	s.ChangeSet.NoteChange()
	if s.DryRun {
		s.Plan("would present the token to %s", in.Peer)
		return nil
	}
	answer, addr := schema.RedeemAnswer.Of(s.Node), cmp.Or(in.PeerIP, schema.Address.Of(in.Peer).Get(s.Tree))
	path, order := schema.RedeemRequest.Of(s.Node).To(schema.Probe{Peer: in.Peer, Addr: addr, Token: token.String()})
	request, err := s.Request(path, order, answer.Path)
	if err != nil {
		return err
	}
	err = request.Await(ctx, s.Command+" "+in.Peer+" on "+s.Node, in.Peer+" has accepted the token",
		func(t *symlinktree.Snapshot) (bool, string) { return answer.Exists(t), "" }, schema.OrdersDir.Path)
	if text := answer.Get(s.Tree); err == nil && text != symlinktree.MessageOK {
		return refusal.New(fmt.Sprintf("a new token, on %s: marsadm invite %s", in.Peer, s.Node), "%s", text)
	}
	return err
}

// SetKey pins another key for a host.
func SetKey(s *control.Session, host, key string) error {
	if err := checkKnown(s, host); err != nil {
		return err
	}
	if err := schema.CheckKey(key); err != nil {
		return refusal.Usage("%v; marsadm why shows the key of a node that is refused", err)
	}
	if err := s.Apply([]change.Op{change.Set(schema.Key.Of(host).To(schema.NodeKey{Key: key}))}); err != nil {
		return err
	}
	s.Done("the cluster accepts %s only with this key", host)
	return nil
}

// RevokeKey makes all nodes ignore a host, also one that runs.
func RevokeKey(s *control.Session, host string) error {
	if err := checkKnown(s, host); err != nil && (symlinktree.ValidName(host) != nil || !schema.Key.Of(host).Exists(s.Tree)) {
		return err
	}
	switch {
	case host == s.Node:
		return refusal.New("marsadm leave-cluster", "a node cannot revoke its own key")
	case !schema.Key.Of(host).Exists(s.Tree):
		return refusal.New("marsadm rotate-secret excludes it", "%s has no key, because the present marsd has never run there", host)
	}
	batch := rules.PlanRevoke(s.Tree, host)
	for _, res := range status.ResourcesOf(s.Tree, host) {
		member := s.For(res)
		member.Host = host
		warnStopsConfirming(member, batch)
	}
	if err := exclude(s, host); err != nil {
		return err
	}
	s.Done("%s gets no more data, and its changes are ignored. Next: marsadm leave-cluster --host=%s --force", host, host)
	if old := trust.Unpinned(s.Tree); len(old) > 0 {
		s.Warn("these nodes have no keys yet, and still trust it: %s", rules.Words(old))
	}
	required, isSet := schema.TokenRequired.Lookup(s.Tree)
	if isSet && !required && !trust.IsBackup(s.Tree, host) {
		s.Warn("the admission is set to secret, so %s can join under a new name until you run marsadm rotate-secret", host)
	}
	return nil
}

// exclude applies rules.PlanExclude, followed by further changes. It tells if that has changed the admission.
func exclude(s *control.Session, host string, further ...change.Op) error {
	wasRequired := schema.TokenRequired.Get(s.Tree)
	batch := rules.PlanExclude(s.Tree, host, s.Node)
	if err := s.Apply(append(batch, further...)); err != nil {
		return err
	}
	if !wasRequired && schema.TokenRequired.Get(s.Tree) {
		s.Done("from now on, a node joins only with a token of marsadm invite")
	}
	return nil
}

func checkKnown(s *control.Session, host string) error {
	if symlinktree.ValidName(host) != nil || !schema.Address.Of(host).Exists(s.Tree) {
		return refusal.NotFound.New("hosts of this cluster: "+rules.Words(status.Hosts(s.Tree)), "no host %q in the cluster", host)
	}
	return nil
}

// SetBackupNode sets the resources of which a backup node may store replicas.
func SetBackupNode(s *control.Session, host string, list []string) error {
	hostErr := checkKnown(s, host)
	listErr := checkResources(s, list) // it also warns of unknown resources
	if err := cmp.Or(hostErr, listErr); err != nil {
		return err
	}
	if !trust.IsBackup(s.Tree, host) {
		return refusal.New(fmt.Sprintf("let it leave the cluster, change the secret, then: marsadm invite %s --backup RES", host),
			"%s is a member, and has the cluster secret", host)
	}
	for _, r := range status.ResourcesOf(s.Tree, host) {
		if !slices.Contains(list, r) {
			return refusal.InUse.New(fmt.Sprintf("on %s: marsadm down %s; marsadm leave-resource %s", host, r, r),
				"%s has a replica of %s", host, r)
		}
	}
	path, text := schema.Backup.Of(host).To(list)
	if err := symlinktree.ValidNewValue(text); err != nil {
		return refusal.Usage("the list of resources: %v", err)
	}
	if err := s.Apply([]change.Op{change.Set(path, text)}); err != nil {
		return err
	}
	s.Done("the backup node %s may store: %s", host, rules.Words(list))
	return nil
}

// RequireToken sets whether a new node needs an invitation, even if it has the cluster secret.
func RequireToken(s *control.Session, on bool) error {
	if err := rules.CheckPinned(s.Tree); err != nil && on {
		return err
	}
	if err := s.Apply([]change.Op{change.Set(schema.TokenRequired.To(on))}); err != nil {
		return err
	}
	if on {
		s.Done("a node joins only with a token of marsadm invite")
	} else {
		s.Done("a node joins with a token of marsadm invite, or with the cluster secret")
	}
	return nil
}
