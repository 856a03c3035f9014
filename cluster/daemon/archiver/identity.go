package archiver

import (
	"context"
	"errors"
	"slices"

	"mars/internal/storage/archive/store"
	"mars/symlinktree"
)

// maxIdentities is how many disks can alternate under the name of one target. The oldest one is forgotten for a further one.
const maxIdentities = 64

// bind checks that the target has one of the given identities; without any, it checks only that the target exists. An
// identity that another resource of this node accepts there is also valid. The writer accepts that identity from then
// on.
func (w *writer) bind(ctx context.Context, known []string) error {
	id, err := w.store.Bind(ctx, known)
	if errors.Is(err, store.ErrNoArchive) {
		if accepted, _ := w.knownByOthers(w.Target); len(accepted) > 0 {
			id, err = w.store.Bind(ctx, accepted)
		}
	}
	if err == nil && !slices.Contains(w.Identities, id) {
		w.Identities = slices.Concat(w.Identities[max(0, len(w.Identities)+1-maxIdentities):], []string{id})
	}
	return err
}

// knownByOthers reports whether other resources of this node write to a directory, and returns the identities that they accept.
func (a *Archiver) knownByOthers(name string) (identities []string, known bool) {
	if store.IsS3(name) {
		return nil, false
	}
	for _, res := range symlinktree.Resources(a.r.Tree) {
		stored, _ := a.readTargets(res) // most resources have no file
		for _, t := range stored.Targets {
			if t.Target == name {
				identities, known = append(identities, t.Identities...), true
			}
		}
	}
	slices.Sort(identities)
	return slices.Compact(identities), known
}
