package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/symlinktree"
)

// defaultTarget is the name that the example of marsadm apply uses.
const defaultTarget = "offsite"

func (r *run) targets() archive.Targets {
	return archive.Targets{FS: r.s.Env.FS, Dir: filepath.Dir(r.secretFile()), Node: r.node}
}

// readArchive reads the files of --archive once, because they can be pipes.
func (r *run) readArchive(ctx context.Context) (_ string, err error) {
	t := r.Archive
	if t == (ops.ArchiveTarget{}) {
		return "", nil
	} else if t.Name == "" {
		return "", refusal.Usage("--key, --credentials, --max-lock and --no-encryption need --archive ADDRESS")
	}
	r.targetName = defaultTarget
	if name, address, named := strings.Cut(t.Name, "="); named && !strings.Contains(name, "/") {
		r.targetName, t.Name = name, address
	}
	if err := symlinktree.ValidName(r.targetName); err != nil {
		return "", refusal.Usage("--archive: %v", err)
	}
	if r.target, err = t.Writable(ctx, r.s); err != nil {
		return "", err
	}
	return "", r.out.RequireConsent(t.PlainTextHazard(ctx, r.s, r.target))
}

// missingTargets returns the addresses of the backup targets to store, by name. A target that the node has stays as it
// is.
func (r *run) missingTargets() (map[string]string, error) {
	wanted := make(map[string]string)
	if r.invitation != nil {
		maps.Copy(wanted, r.invitation.Targets)
	}
	if r.targetName != "" {
		wanted[r.targetName] = r.target.Address
	}
	for name := range wanted {
		switch have, err := r.targets().Read(name); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case name == r.targetName && r.differsFromOptions(have):
			return nil, refusal.Exists.New("marsadm set-target changes it", "the target %s exists with another address, key or --max-lock", name)
		case name != r.targetName:
			r.compareWithInvited(name, have)
			delete(wanted, name) // marsd publishes it
		case schema.Target.Of(r.node, name).Exists(r.s.Tree):
			delete(wanted, name)
		}
	}
	return wanted, nil
}

// differsFromOptions reports whether a stored target is not the one that the options of the command describe.
func (r *run) differsFromOptions(have archive.Named) bool {
	otherLock := r.Archive.MaxLock != nil && have.MaxLock != r.target.MaxLock
	return have.Address != r.target.Address || have.Key != r.target.Key || otherLock
}

// compareWithInvited warns of a target that differs from that of the invitation, whose key is readable only after the
// join.
func (r *run) compareWithInvited(name string, have archive.Named) {
	invited, err := r.unsealTarget(name)
	otherKey := err == nil && have.Key != invited.Key
	if have.Address != r.invitation.Targets[name] || otherKey {
		r.warn("%s keeps its target %s, which has another address or key than that of %s: marsadm set-target changes it", r.node, name, r.invitation.Peer)
	}
}

func (r *run) inspectTargets(context.Context) (string, error) {
	wanted, err := r.missingTargets()
	var words []string
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		words = append(words, fmt.Sprintf("store %s as the target %s", wanted[name], name))
	}
	return strings.Join(words, "; "), err
}

func (r *run) storeTargets(ctx context.Context) error {
	wanted, err := r.missingTargets()
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		t := r.target
		if name != r.targetName {
			if t, err = r.unsealTarget(name); err != nil {
				return err
			}
		}
		if err := ops.StoreTarget(ctx, r.s, name, t, "mount the same share as on the inviting node"+thenRepeat); err != nil {
			return err
		}
	}
	return err
}

// targetsPurpose names the encryption key of the targets in an invitation.
const targetsPurpose = "targets"

// sealTargets returns the addresses of the backup targets of this node, and the targets in encrypted form.
func (r *run) sealTargets() (addresses map[string]string, sealed []byte, err error) {
	addresses, all := make(map[string]string), make(map[string]archive.Named)
	for _, name := range r.targets().Names() {
		if all[name], err = r.targets().Read(name); err != nil {
			return nil, nil, err
		}
		addresses[name] = all[name].Address
	}
	sealed, err = r.seal(all, targetsPurpose)
	return addresses, sealed, err
}

func (r *run) unsealTarget(name string) (t archive.Named, err error) {
	text, err := r.unseal(r.invitation.sealed, targetsPurpose)
	if err != nil {
		return t, err
	}
	var all map[string]archive.Named
	if json.Unmarshal(text, &all) != nil || all[name].Address != r.invitation.Targets[name] {
		return t, refusal.New("marsadm set-target stores it", "the cluster secret has changed, so the target %s of the invitation cannot be read", name)
	}
	t = all[name]
	t.Credentials, err = t.Credentials.Adopt(r.targets().Dir)
	return t, err
}
