package main

import (
	"errors"

	"github.com/spf13/cobra"
)

func (o *options) ready() *cobra.Command {
	return &cobra.Command{
		Use: "ready", Short: "succeed if this node is in the cluster and its marsd runs",
		Example: "  marscsi ready --node worker-1", Args: cobra.NoArgs, PreRunE: o.check,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch st, err := o.client().NodeStatus(cmd.Context()); {
			case err != nil:
				return err
			case !st.Joined:
				return errors.New("this node has not joined the cluster yet")
			case !st.Running:
				return errors.New("marsd does not run")
			}
			return nil
		},
	}
}
