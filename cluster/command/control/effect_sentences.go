package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Sentences returns the effects of a dry run on t. Each one continues the word "would".
func (j *ChangeSet) Sentences(t symlinktree.Reader) []string {
	list, edits := j.Effects(t), j.unsummarized()
	switch {
	case len(list) > 0 || j.stated:
		return list
	case len(edits) == 0:
		return []string{"change nothing"}
	case slices.ContainsFunc(edits, func(e *edit) bool { return e.after != "" }):
		return []string{"write links, which --verbose lists"}
	}
	return []string{"delete links, which --verbose lists"}
}

// Effects returns the changes that have a sentence of their own. The list can be empty although links have changed.
func (j *ChangeSet) Effects(t symlinktree.Reader) []string {
	list := lists.Map(j.summaries, func(s summary) string { return s.text })
	edits := j.unsummarized()
	wholes := lists.Filter(edits, func(e *edit) bool { return e.endsResource() || e.endsMember() })
	for _, e := range edits {
		if !slices.ContainsFunc(wholes, e.isPartOf) {
			list = append(list, e.sentences(t)...)
		}
	}
	seen := map[string]bool{"": true}
	return lists.Filter(list, func(text string) bool {
		first := !seen[text]
		seen[text] = true
		return first
	})
}

// unsummarized returns the changes that no summary covers.
func (j *ChangeSet) unsummarized() []*edit {
	return slices.DeleteFunc(j.changes(true), func(e *edit) bool {
		return slices.ContainsFunc(j.summaries, func(s summary) bool { return s.res == e.Res })
	})
}

func (e *edit) endsResource() bool {
	return (e.Row == schema.Size.Row || e.Row == schema.Placed.Row) && e.after == ""
}

func (e *edit) endsMember() bool { return e.Row == schema.Disk.Row && e.after == "" }

// isPartOf reports whether the sentence about the end of a resource or membership also covers e.
func (e *edit) isPartOf(whole *edit) bool {
	if e == whole || e.Res != whole.Res {
		return false
	}
	if e.endsResource() || e.Row == schema.Release.Row {
		return false
	}
	return whole.endsResource() || e.Host == whole.Host || e.Row == schema.Log.Row
}

// wordings has the sentences for a link that is set, and for one that is deleted or switched off.
var wordings = map[*schema.Row]struct{ on, off string }{
	schema.Attach.Row:         {"attach the disk of {res} on {host}", "detach the disk of {res} on {host}"},
	schema.Connect.Row:        {"resume the fetch of {res} on {host}", "pause the fetch of {res} on {host}"},
	schema.AllowReplay.Row:    {"resume the replay of {res} on {host}", "pause the replay of {res} on {host}"},
	schema.AllowSync.Row:      {"allow a full resync of {res} on {host}", "pause any full resync of {res} on {host}"},
	schema.Primary.Row:        {"make {value} the primary of {res}", "leave {res} without a primary, and so without a device"},
	schema.SystemdWant.Row:    {"run the services of {res} on {value}", "run the services of {res} on no node"},
	schema.AttachFuse.Row:     {"give {res} a FUSE device on {host}", "remove the FUSE device of {res} on {host}"},
	schema.Device.Row:         {"make {host} a guest of {res}", "remove the guest {host} from {res}"},
	schema.Disk.Row:           {"use {value} as the disk of {res} on {host}", "take {host} out of {res}, and delete its logs"},
	schema.Log.Row:            {"begin a new log of {res}", "delete logs of {res}"},
	schema.Mark.Row:           {"set the restore point {key} of {res}", "delete the restore point {key} of {res}"},
	schema.Address.Row:        {"give {host} the address {value}", "take {host} out of the cluster"},
	schema.Evacuated.Row:      {"keep new replicas away from {host}", "allow new replicas on {host}"},
	schema.Drained.Row:        {"mark {host} as drained", "end the drain of {host}"},
	schema.UUID.Row:           {on: "give the cluster the identity {value}"},
	schema.KnownPool.Row:      {on: "accept the present storage of the pool {key} on {host}"},
	schema.AdmitClients.Row:   {on: "admit all NBD clients of {res}"},
	schema.DiskErrorSeen.Row:  {on: "clear the disk error of {res} on {host}"},
	schema.GiveUp.Row:         {on: "let {host} go on with the present content of its disk of {res}"},
	schema.KeptStateOrder.Row: {on: "{value} the pre-resync snapshot of {res} on {host}"},
	schema.RepairUndoable.Row: {off: "forget how to undo the last repair of {res} on {host}"},
	schema.RepairKept.Row:     {off: "forget what repairs of {res} have overwritten on {host}"},
}

var verifyWordings = map[schema.VerifyMode]string{
	schema.VerifyCompare: "compare the copies of %s",
	schema.VerifyRepair:  "compare the copies of %s, and overwrite what is proven wrong",
	schema.VerifyForce:   "compare the copies of %s, and overwrite what differs from the chosen one",
	schema.VerifyStop:    "stop the scrub of %s",
}

// sentences returns none for a link that only serves another one.
func (e *edit) sentences(t symlinktree.Reader) []string {
	one := func(format string, args ...any) []string { return []string{fmt.Sprintf(format, args...)} }
	if w, ok := wordings[e.Row]; ok {
		text := w.on
		if e.after == "" || e.after == "0" || e.after == symlinktree.NoHost {
			text = w.off
		}
		return one("%s", strings.NewReplacer("{res}", string(e.Res), "{host}", e.Host, "{key}", e.Key, "{value}", e.after).Replace(text))
	}
	if e.endsResource() {
		return one("delete the resource %s on all nodes, with its logs and settings", e.Res)
	}
	switch e.Row {
	case schema.Size.Row, schema.GrowTo.Row, schema.WantedLayout.Row:
		if e.after == "" {
			return one("withdraw the request to change the volumes of %s", e.Res)
		}
		return volumeChanges(e.Res, schema.Layout.Of(e.Res).Get(t), schema.Layout.Of(e.Res).Parse(e.after).V)
	case schema.OpenOrder.Row:
		if e.after == "" || schema.OpenOrder.Of(e.Res, e.Host).Parse(e.after).V.Closing {
			return one("close the device of %s on %s", e.Res, e.Host)
		}
		return one("open the device of %s on %s", e.Res, e.Host)
	case schema.VolumeDisk.Row, schema.VolumeBlockSize.Row:
		if _, exists := schema.Layout.Of(e.Res).Get(t).Find(e.Key); !exists || e.after == "" {
			return nil
		}
	}
	if e.Row != nil && e.after != "" {
		decoded, _ := e.Decode(e.after) // set-link can write a broken value
		switch v := decoded.(type) {
		case schema.Placement:
			return newReplicas(e.Res, schema.Placed.Of(e.Res).Get(t), v)
		case schema.ReleasedDisks:
			return one("delete disks of %s in the pool %s on %s", e.Res, v.Pool, v.Host)
		case schema.OrderedDisk:
			if v.Start == 0 { // else the volume is new, and has its own sentence
				return one("enlarge %s and its pool disks to %s, which cannot be undone", volume.DeviceName(e.Res, v.Volume), wording.SizeText(v.Size))
			}
		case schema.VerifyOrder:
			return one(verifyWordings[v.Mode], e.Res)
		case schema.LiveHandover:
			return one("make %s the primary of %s while its device stays in use", v.To, e.Res)
		}
	}
	return one("%s", e.asSetting(t))
}

// asSetting returns "" if the link is no setting.
func (e *edit) asSetting(t symlinktree.Reader) string {
	v, ok := setting.Describe(t, symlinktree.Entry{Path: e.path, Value: cmp.Or(e.after, e.before)})
	if !ok {
		return ""
	}
	name := v.Row.Key
	if e.Res != "" {
		name += " of " + string(e.Res)
	}
	if e.Host != "" {
		name += " on " + e.Host
	}
	switch {
	case e.after == "":
		return fmt.Sprintf("unset %s, which is %s", name, v.Words)
	case e.before == "":
		return fmt.Sprintf("set %s to %s", name, v.Words)
	}
	old, _ := setting.Describe(t, symlinktree.Entry{Path: e.path, Value: e.before})
	return fmt.Sprintf("change %s from %s to %s", name, old.Words, v.Words)
}

func volumeChanges(r symlinktree.Resource, before, after volume.Layout) (list []string) {
	for _, v := range after.Volumes() {
		name, size := volume.DeviceName(r, v.Name), wording.SizeText(v.Size)
		if old, exists := before.Find(v.Name); !exists {
			list = append(list, fmt.Sprintf("add the volume %s of %s", name, size))
		} else if old.Size < v.Size {
			list = append(list, fmt.Sprintf("enlarge %s from %s to %s, which cannot be undone", name, wording.SizeText(old.Size), size))
		}
	}
	for _, v := range before.Volumes() {
		if _, stays := after.Find(v.Name); !stays {
			list = append(list, fmt.Sprintf("remove the volume %s on all members", volume.DeviceName(r, v.Name)))
		}
	}
	return list
}

func newReplicas(r symlinktree.Resource, before, after schema.Placement) (list []string) {
	for _, replica := range after.Replicas {
		if old, _ := before.On(replica.Host); old.ID != replica.ID {
			list = append(list, fmt.Sprintf("copy %s to a new replica in the pool %s on %s", r, replica.Pool, replica.Host))
		}
	}
	return list
}
