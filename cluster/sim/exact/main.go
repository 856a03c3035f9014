// Command exact runs the simulation in a way that can be replayed: a seed that finds a fault finds it again.
//
//	go run ./cluster/sim/exact -test.run TestSim$ -sim.seeds=2000
//	go run ./cluster/sim/exact -test.run TestSim$ -sim.seed=N     // replays one
//
// It builds the tests of package sim with a runtime that makes the same choices in each run (package overlay), and runs one
// process on one processor for each core.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// build compiles the tests of package sim into dir.
func build(tc overlay.Toolchain, dir string) (binary string, err error) {
	flag, err := mutants.WriteExact(tc, dir)
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "sim.test")
	line := slices.Concat(tc.Go, []string{"test", "-c", "-vet=off", "-o", binary, flag, overlay.NoDebugInfo, "mars/cluster/sim"})
	if err := command(line[0], line[1:]...).Run(); err != nil {
		return "", fmt.Errorf("build the simulation: %w", err)
	}
	return binary, nil
}

func run(args []string) error {
	tc, err := overlay.FindToolchain()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "exact")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	binary, err := build(tc, dir)
	if err != nil {
		return err
	}
	shares := runtime.NumCPU()
	if strings.Contains(strings.Join(args, " "), "sim.seed=") {
		shares = 1
	}
	// All processes draw the new seeds from one number.
	if os.Getenv("MARS_SEED") == "" && !testutil.Short() {
		os.Setenv("MARS_SEED", strconv.FormatInt(time.Now().UnixNano(), 10))
	}
	errs := make([]error, shares)
	var all sync.WaitGroup
	for i := range shares {
		all.Go(func() {
			errs[i] = command(binary, append([]string{fmt.Sprintf("-sim.share=%d/%d", i, shares)}, args...)...).Run()
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	return c
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "exact:", err)
		os.Exit(1)
	}
}
