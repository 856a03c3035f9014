package desiredops

import (
	"context"
	"maps"
	"slices"

	"mars/cluster/internal/command/ops/archiveops"
	"mars/cluster/internal/command/ops/poolops"
	"mars/cluster/internal/command/rules/desiredrules"
	"mars/cluster/internal/model/desired"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/storage/archive"
	"mars/internal/format/volume"
)

// restore --all fills a resource that was never written by replacing it. So the restored one has a new ID, and neither its
// past nor its archive has a moment with a part of the data.

// placeholder is what a restore keeps of the empty resource that it replaces. The zero value stands for no resource.
type placeholder struct {
	sizes map[string]int64
	hosts []string
	spec  *desired.Spec // nil: it had no settings of its own, so those of the archive count
}

// over returns the settings of the restored resource. It gets the stored service unless the placeholder had one.
func (p placeholder) over(stored desired.Spec) desired.Spec {
	if p.spec == nil {
		return stored
	}
	want := *p.spec
	if len(want.ServiceKeys()) == 0 {
		want.Service = stored.Service
	}
	return want
}

// removePlaceholder deletes the unwritten resource, after it has checked that the target has the moment.
func (w worker) removePlaceholder(ctx context.Context, src archiveops.Source) (placeholder, error) {
	old := placeholder{sizes: desired.SizesOf(w.Tree, w.Res), hosts: w.placedHosts()}
	spec := desired.SpecOf(w.Tree, w.Res)
	hasSettings := len(slices.DeleteFunc(spec.Differing(desired.Initial()), isOfDisks)) > 0
	if hasSettings && !desiredrules.IsUnconfigured(w.Tree, w.Res) {
		old.spec = &spec
	}
	if err := poolops.CheckUnwritten(w.Session, w.silent); err != nil { // it can have changed while other resources were restored
		return old, refusal.Exists.New("marsadm restore --as restores the archive under another name", "it stays as it is: %v", err)
	}
	if len(pool.OffersOf(w.Tree, w.Node)) == 0 {
		return old, refusal.NoSpace.New("repeat the command on another node", "%s writes the data, and has no pool", w.Node)
	}
	err := src.WithPlace(ctx, w.Session, func(p *archive.Place) error {
		if w.DryRun {
			w.tell("replace", "the empty resource by "+archiveops.Describe(w.Session, p), nil)
		}
		return nil
	})
	if err != nil || w.DryRun {
		return old, err
	}
	w.command.Inform("%s was never written, so it gets the data of %s", w.Res, src.Resource)
	return old, poolops.DeleteUnwritten(ctx, w.Session)
}

// regrow gives the restored volumes the sizes that the placeholder had. Further volumes are left to apply, which can order
// their file systems.
func (w worker) regrow(ctx context.Context, old placeholder) {
	restored := desired.SizesOf(w.Tree, w.Res)
	for _, name := range slices.Sorted(maps.Keys(old.sizes)) {
		if restored[name] == 0 {
			w.Warn("the archive lacks the volume %s; marsadm apply adds it again", volume.DeviceName(w.Res, name))
			delete(old.sizes, name)
		}
	}
	if err := w.grow(ctx, desiredrules.Goal{Resource: desired.Resource{Sizes: old.sizes}}); err != nil {
		w.Warn("%s has the sizes of the archive until marsadm apply enlarges it: %v", w.Res, err)
	}
}
