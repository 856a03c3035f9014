package ops

import (
	"encoding/json"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/symlinktree"
)

// checkData is the data of the event that a check leaves. A check changes nothing, so it has no event as a command.
type checkData struct {
	Version  int  `json:"archive_check"`
	ReadData bool `json:"read_data"`
}

const checkDataVersion = 1

// recordCheck notes the result of a check for marsadm report, if this machine belongs to a cluster with that resource.
func recordCheck(s *control.Session, resource string, read bool, began time.Time, failure error) {
	s = s.For(resource)
	if s.Open(rules.Access{}) != nil || !schema.Size.Of(s.Res).Exists(s.Tree) {
		return
	}
	e := eventlog.Event{Kind: eventlog.Measurement, Time: began, Resources: []string{resource}, Result: eventlog.Succeeded,
		Seconds: max(0, s.Env.Now().Sub(began).Seconds())}
	if failure != nil {
		e.Result = eventlog.Failed
	}
	e.Data, _ = json.Marshal(checkData{checkDataVersion, read}) // such values cannot fail
	if err := eventlog.At(s.Env.FS, s.Tree.Root(), s.Node).Submit(e); err != nil {
		s.Detail("the check is not recorded for marsadm report: %v", err)
	}
}

// archivedIn returns the chosen resources that this cluster archives in the backup target of src.
func archivedIn(s *control.Session, src RestoreSource) (resources []string) {
	s = s.For("")
	if s.Open(rules.Access{}) != nil {
		return nil
	}
	for _, r := range symlinktree.Resources(s.Tree) {
		writesThere := slices.ContainsFunc(symlinktree.Members(s.Tree, r), func(m string) bool {
			return schema.Archived.Of(r, m).Get(s.Tree).Target == src.Name
		})
		isChosen := src.Resource == "" || src.Resource == string(r)
		if isChosen && (writesThere || schema.WantedArchive.Of(r).Get(s.Tree).Target == src.Name) {
			resources = append(resources, string(r))
		}
	}
	return resources
}

// IsArchiveCheck reports whether an event is the result of Check, and whether that has read the data.
func IsArchiveCheck(e eventlog.Event) (is, readData bool) {
	var data checkData
	is = e.Kind == eventlog.Measurement && json.Unmarshal(e.Data, &data) == nil && data.Version == checkDataVersion
	return is, data.ReadData
}
