package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/pflag"

	"mars/cluster"
	"mars/cluster/admin"
	"mars/cmd/internal/settings"
	"mars/internal/testkit/testutil"
)

// samples has values for each type of setting: usual ones, the limits of ranges, and wrong ones.
var samples = map[string][]string{
	"int":      {"-3", "0", "1", "16", "17", "20", "64", "65", "100", "2147483647"},
	"int64":    {"-1", "0", "1", "512", "4096", "2147483647"},
	"size":     {"0", "1B", "32", "4096", "1M", "128M", "1T"},
	"duration": {"0s", "-1s", "1ms", "500ms", "1s", "10s", "5m", "25h"},
	"bool":     {"on", "off"},
}

// TestWhatPassesTheCheckStarts: a node of a cluster starts with all random settings that --check accepts. Otherwise a
// reload, which trusts the check, would end marsd.
func TestWhatPassesTheCheckStarts(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	known := pflag.NewFlagSet("", pflag.ContinueOnError)
	settings.New().Flags(known)
	var flags []*pflag.Flag
	known.VisitAll(func(f *pflag.Flag) {
		if samples[f.Value.Type()] != nil {
			flags = append(flags, f)
		}
	})
	dir := t.TempDir()
	root, secret := filepath.Join(dir, "mars"), filepath.Join(dir, "secret")
	ip := net.IPv4(127, 98, byte(os.Getpid()>>8), byte(os.Getpid())|1).String()
	if err := os.Mkdir(root, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.New(admin.Config{Root: root, Node: "a", SecretFile: secret}).CreateCluster(t.Context(), admin.ClusterOptions{Address: ip}); err != nil {
		t.Fatal(err)
	}
	for started, refused := 0, 0; started < 25 || refused < 25; {
		args := []string{"--root", root, "--node", "a", "--secret", secret, "--bind", ip, "--nbd-dir", dir}
		for range 4 {
			f := flags[rnd.IntN(len(flags))]
			values := samples[f.Value.Type()]
			args = append(args, fmt.Sprintf("--%s=%s", f.Name, values[rnd.IntN(len(values))]))
		}
		s, err := settings.Read(args)
		if err != nil || s.CheckStart() != nil {
			refused++
			continue
		}
		started++
		if err := startAndStop(t.Context(), s); err != nil {
			t.Fatalf("%q passes the check, but does not start: %v", args, err)
		}
	}
}

func startAndStop(ctx context.Context, s *settings.Settings) error {
	s.Node.Log = slog.New(slog.DiscardHandler)
	node, err := cluster.NewNode(s.Node)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-node.Ready():
			stop()
		case <-ctx.Done():
		}
	}()
	return node.Run(ctx)
}
