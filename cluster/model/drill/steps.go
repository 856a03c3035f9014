package drill

import (
	"cmp"
	"strings"
)

// Steps names what the trial tests, in its order, and then what it leaves out, for the event log and the report.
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
	var untested []string
	if t.Check == "" {
		untested = append(untested, "the application")
	} else {
		steps = append(steps, "the application with the program "+t.Check)
	}
	if len(t.Service.Units) > 0 {
		untested = append(untested, "the start of the units")
	}
	if t.Service.Address.IsValid() {
		untested = append(untested, "clients at the virtual IP")
	}
	text := strings.Join(steps, ", ")
	for _, part := range untested {
		text += "; not " + part
	}
	return text
}
