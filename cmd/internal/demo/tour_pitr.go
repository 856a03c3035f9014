package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"mars/internal/sys/nbdclient"
)

// checkWord makes marsd demo the test command of bisect.
const checkWord = "has-filesystem"

// checkCommand is the test that the demo gives to bisect.
func checkCommand() *cobra.Command {
	return &cobra.Command{Use: checkWord, Hidden: true, RunE: func(cmd *cobra.Command, _ []string) error {
		return hasFilesystem(cmd.Context())
	}}
}

// hasFilesystem returns an error unless the snapshot in the environment has the magic number of ext4.
func hasFilesystem(ctx context.Context) error {
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: os.Getenv("MARS_SOCKET")})
	if err != nil {
		return err
	}
	defer c.Close()
	p := make([]byte, blockSize)
	if err := c.Read(ctx, p, 0); err != nil {
		return err
	}
	if !isExt4(p) {
		return errNoFilesystem
	}
	return nil
}

var errNoFilesystem = errors.New("the snapshot has no filesystem")

// destroyAndRewind overwrites the start of the filesystem, backwards, finds the fatal write, and rolls back to a
// restore point.
func (s *scenario) destroyAndRewind(ctx context.Context) error {
	b, g := s.beta(), s.gamma()
	if err := s.awaitReplay(ctx, g); err != nil {
		return err
	}
	if err := errors.Join(s.marsadm(ctx, g, "set-retention", resource, "24h"), s.marsadm(ctx, b, "mark", resource, "intact")); err != nil {
		return err
	}
	const blocks, fatal = 64, 41
	s.ui.say("A faulty program makes %d writes on beta. One of them hits the superblock, and all are replicated.", blocks)
	if err := s.overwrite(ctx, b, blocks, fatal); err != nil {
		return err
	}
	if err := s.awaitReplay(ctx, g); err != nil {
		return err
	}
	args := []string{"bisect", resource, "--", g.exe, "demo", checkWord}
	s.ui.command(g.name, "marsadm bisect "+resource+" -- marsd demo "+checkWord)
	stdout, stderr, code := g.marsadm(ctx, args...)
	s.ui.output(stdout, 40)
	if code != 0 || !bytes.Contains(stdout, []byte("at offset 0\n")) {
		s.ui.output(stderr, 20)
		return fmt.Errorf("marsadm bisect on gamma has not found the write to the superblock: exit code %d", code)
	}
	s.ui.check("bisect has found the write to the superblock")
	if err := errors.Join(s.marsadm(ctx, b, "wait-umount", resource), s.marsadm(ctx, b, "rewind", resource, "--to", "intact")); err != nil {
		return err
	}
	s.ui.say("The old content went through the log like any other write. The next step shows that all replicas have it.")
	return nil
}
