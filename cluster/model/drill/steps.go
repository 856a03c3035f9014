package drill

import (
	"cmp"
	"strings"
)

// Steps names what the trial tests, in its order, for the event log and the report.
func (t Trial) Steps() string {
	if t.IsEmpty() {
		return "nothing"
	}
	steps := []string{"that the copy can be promoted"}
	for _, v := range t.Service.Volumes {
		step := "mount and check of " + cmp.Or(v.Filesystem, "the file system")
		if v.Name != "" {
			step += " on the volume " + v.Name
		}
		steps = append(steps, step)
	}
	if t.Check == "" {
		return strings.Join(steps, ", ") + "; not the application"
	}
	return strings.Join(steps, ", ") + ", the application with the program " + t.Check
}
