package schema

import "time"

// The commands for all resources that have begun and not ended.
var (
	UnfinishedApply = single("defaults/unfinished-apply", unfinishedCommand, by("apply"), Ours,
		"this `apply` runs, or has left work for its repetition")
	UnfinishedRestore = single("defaults/unfinished-restore", unfinishedCommand, by("restore --all"), Ours,
		"this `restore --all` runs, or has left work for its repetition")
)

var unfinishedCommand = jsonType[UnfinishedCommand]("JSON object")

// UnfinishedLife is how long such a link shows that its command runs. The command renews it three times as often.
const UnfinishedLife = time.Minute

// UnfinishedCommand tells how to repeat a command.
type UnfinishedCommand struct {
	Host   string   `json:"host"`             // on which its paths are valid
	Args   []string `json:"args,omitempty"`   // the words after the verb; none if they are unknown
	Failed bool     `json:"failed,omitempty"` // it has tried all resources, and reported its errors
}
