package cli

import (
	"context"

	"mars/cmd/marsadm/macro"
	"mars/internal/sys/systemd"
)

// evalTemplate evaluates @eval{TEXT} of a template in the macro language. TEXT can read and set the variables of the template.
func (j *job) evalTemplate(text string, vars systemd.Vars, observe func(string)) (string, error) {
	p, err := macro.Parse("@eval", text)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), j.Timeout)
	defer cancel()
	c := j.context(string(j.Res))
	c.Observe = observe
	return c.RunWith(ctx, p, vars)
}
