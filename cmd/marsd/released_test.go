package main

import (
	"flag"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mars/internal/testkit/testutil"
)

var recordReleased = flag.Bool("record-released", false, "store today's interface, for a new release")

// TestReleasedFlags: every command and flag of marsd in a released version still exists, with a value or without one as before.
func TestReleasedFlags(t *testing.T) {
	today := map[string]bool{}
	addFlags(today, newCommand())
	testutil.CheckReleased(t, *recordReleased, today)
}

func addFlags(items map[string]bool, c *cobra.Command) {
	items[c.CommandPath()] = true
	c.Flags().VisitAll(func(f *pflag.Flag) {
		item := c.CommandPath() + " --" + f.Name
		if f.NoOptDefVal != "" {
			item += " [value]"
		}
		items[item] = true
	})
	for _, sub := range c.Commands() {
		addFlags(items, sub)
	}
}
