package schema

import "time"

// The commands for all resources that have begun and not ended.
var (
	UnfinishedApply = single("defaults/unfinished-apply", unfinishedCommand, by("apply, cron"), Ours,
		"this `apply` runs, or has left work for its repetition. From version 0.7 on, `wants` has the values of that work")
	UnfinishedRestore = single("defaults/unfinished-restore", unfinishedCommand, by("restore --all, cron"), Ours,
		"this `restore --all` runs, or has left work for its repetition")
)

var unfinishedCommand = jsonType[UnfinishedCommand]("JSON object")

// UnfinishedLife is how long such a link shows that its command runs. The command renews it three times as often.
const UnfinishedLife = time.Minute

// UnfinishedCommand tells how to repeat a command.
type UnfinishedCommand struct {
	Host   string   `json:"host"`             // the node on which its paths are valid
	Args   []string `json:"args,omitempty"`   // the words after the verb; none if they are unknown
	Failed bool     `json:"failed,omitempty"` // it has ended, and reported its errors

	// Resources has those with work left, or as many of them as fit. An empty name stands for the voters and the defaults.
	Resources []string `json:"resources,omitempty"`
	// Wants has the values that apply was to give to the keys of each of Resources; since version 0.7.
	Wants map[string]map[string]string `json:"wants,omitempty"`
	// Partial is set if some of these names or values did not fit into the link; since version 0.7.
	Partial bool `json:"partial,omitempty"`
	// Earlier has the unfinished commands about other resources, the newest first.
	Earlier []UnfinishedCommand `json:"earlier,omitempty"`
}

// All returns the command and the earlier ones, the newest first; none for the zero value.
func (c UnfinishedCommand) All() []UnfinishedCommand {
	if c.Host == "" {
		return nil
	}
	earlier := c.Earlier
	c.Earlier = nil
	return append([]UnfinishedCommand{c}, earlier...)
}
