package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"mars/cluster"
)

// nbdClientCommand returns the command that writes the TLS files of an NBD client for --nbd-tcp.
func nbdClientCommand(c *cluster.Config) *cobra.Command {
	name := "nbd-client"
	cmd := &cobra.Command{
		Use:   "nbd-client DIR",
		Short: "write the TLS files of an NBD client (qemu, libnbd) into DIR",
		Long: `nbd-client writes ca-cert.pem, client-cert.pem and client-key.pem into DIR, made from the
cluster secret. A client with them can read and write every device of the cluster at the ports of
--nbd-tcp, but is no member. They are valid until the secret changes.

  nbdinfo "nbds://HOST/RESOURCE?tls-certificates=DIR"`,
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("secret") {
				c.Secret = ""
			}
			if err := c.WriteNBDClient(args[0], name); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s: files of %s written\n", args[0], name)
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&name, "name", name, "common name in the certificate")
	f.StringVar(&c.Root, "root", c.Root, "directory of the symlink tree (MARS_ROOT)")
	f.StringVar(&c.SecretFile, "secret", c.SecretFile, "file with the cluster secret, mode 0600 (MARS_SECRET)")
	return cmd
}
