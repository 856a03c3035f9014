package archiver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"mars/cluster/daemon/pitr"
	"mars/cluster/model/job"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
)

// The new replica of a move continues the archive of the old one. It fetches the settings and the secrets through the
// authenticated transport. The old node gives them only to the member that a request on that node has named, because
// any member can request a move.

// SuccessorKey is the parameter of that question.
const SuccessorKey = "archive"

// handover is the answer.
type handover struct {
	Settings settings
	Access   archive.Access
}

// ServeSuccessor answers the member that continues the archive.
func (a *Archiver) ServeSuccessor(peer string, w io.Writer) error {
	to, _ := schema.Placed.Of(a.r.Res).Get(a.r.Tree).Replacing(a.r.Node)
	t, set := a.file.continuous()
	if named := a.successor.Load(); !set || named == nil || *named != peer || to.Host != peer {
		return fmt.Errorf("%s does not hand an archive over to %s", a.r.Node, peer)
	}
	access, err := a.accessOf(t)
	if err != nil {
		return err
	}
	t.Former, access.Credentials = t.chains(), access.Credentials.Renewed()
	return json.NewEncoder(w).Encode(handover{t.settings, access})
}

// predecessor returns the member that offers its archive to this one; "" if there is none.
func (a *Archiver) predecessor() string {
	own, _ := schema.Placed.Of(a.r.Res).Get(a.r.Tree).On(a.r.Node)
	if own.Replaces == "" || schema.Archived.Of(a.r.Res, own.Replaces).Get(a.r.Tree).Successor != a.r.Node ||
		!a.r.Member() || trust.IsBackup(a.r.Tree, own.Replaces) {
		return ""
	}
	return own.Replaces
}

// succeed continues the archive of the predecessor. orders is held.
func (a *Archiver) succeed() error {
	from := a.predecessor()
	peer := a.cfg.Peer(from)
	if peer == nil {
		return errors.New("the old replica is not connected")
	}
	ctx, cancel := context.WithTimeout(a.ctx, 10*time.Minute)
	defer cancel()
	var answer bytes.Buffer
	if err := peer.Past(ctx, string(a.r.Res), url.Values{SuccessorKey: {""}}, pitr.LimitedWriter(&answer, maxFile)); err != nil {
		return err
	}
	var l handover
	if json.Unmarshal(answer.Bytes(), &l) != nil || !l.Settings.valid(string(a.r.Res)) {
		return errors.New("the settings of the archive are not valid")
	}
	// A name of this node counts only if it means the same target and key.
	if own, _ := a.named().Read(l.Settings.Name); own.Address != l.Settings.Target || own.Key != l.Access.Key {
		l.Settings.Name = ""
	}
	var err error
	if l.Access.Credentials, err = l.Access.Credentials.Adopt(a.cfg.SecretDir); err == nil {
		err = a.confirm(ctx, from, &l)
	}
	if err == nil {
		err = a.set(ctx, l.Settings, l.Access, job.ArchiveOrder{Plain: true}) // it creates no target
	}
	if err != nil {
		a.publish(a.link(), schema.ArchiveState{Target: l.Settings.Target, Problem: err.Error()})
	}
	return err
}

// confirm takes the policy and the former chains from the target. Otherwise the old node could use the rights of this one
// to expire the chains of other writers, or to set a lock.
func (a *Archiver) confirm(ctx context.Context, from string, l *handover) error {
	s := &l.Settings
	st, key, err := l.Access.Open(s.Target, a.r.FS, a.cfg.Now)
	if err != nil {
		return err
	}
	defer st.Close()
	if _, err := st.Bind(ctx, s.Identities); err != nil {
		return err
	}
	listed, err := archive.Open(ctx, st, s.Dir, key, time.Time{})
	if err == nil {
		s.Policy, s.Former, err = listed.Inherit(ctx, from, s.Former[0], int64(schema.ResourceID.Of(a.r.Res).Get(a.r.Tree)))
	}
	return err
}

// valid reports whether settings of another node are those of a continuous archive of a resource.
func (s settings) valid(resource string) bool {
	target, _ := store.ParseTarget(s.Target)
	validTarget := target != "" && target == s.Target
	validDir := strings.HasPrefix(s.Dir, resource+".") && !strings.Contains(s.Dir, "/")
	return validTarget && validDir && len(s.Former) > 0 && s.Interval >= time.Second
}
