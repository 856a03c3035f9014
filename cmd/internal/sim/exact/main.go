// Command exact runs the simulation in a way that can be replayed: a seed that finds a fault finds it again.
//
//	go run ./cmd/internal/sim/exact -test.run TestSim$ -sim.seeds=2000
//	go run ./cmd/internal/sim/exact -test.run TestSim$ -sim.seed=N     // replays one
//
// It builds the tests of package sim with a runtime that makes the same choices in each run (runtime.go), and runs one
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

	"mars/internal/testkit/overlay"
)

// build compiles the tests of package sim into dir, with a mutant of the product unless its name is empty.
func build(dir, mutant string) (binary string, err error) {
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOROOT: %w", err)
	}
	binary = filepath.Join(dir, "sim.test")
	args := []string{"test", "-c", "-vet=off", "-o", binary}
	exact := slices.Clone(runtimePatches)
	for i := range exact {
		exact[i].File = filepath.Join(strings.TrimSpace(string(goroot)), "src", exact[i].File)
	}
	product := productPatches
	if mutant != "" {
		product = slices.Concat(product, overlay.MutantPatches())
		args = append(args, overlay.Select(mutant))
	}
	flag, err := overlay.Write(dir, slices.Concat(exact, product))
	if errors.Is(err, overlay.ErrNoMatch) { // another release of Go
		fmt.Fprintln(os.Stderr, "exact: without the patches of the runtime a seed can run differently each time:", err)
		flag, err = overlay.Write(dir, product)
	}
	if err != nil {
		return "", err
	}
	if err := command("go", append(args, flag, "mars/cmd/internal/sim")...).Run(); err != nil {
		return "", fmt.Errorf("build the simulation: %w", err)
	}
	return binary, nil
}

func run(args []string) error {
	dir, err := os.MkdirTemp("", "exact")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	binary, err := build(dir, "")
	if err != nil {
		return err
	}
	shares := runtime.NumCPU()
	if strings.Contains(strings.Join(args, " "), "sim.seed=") {
		shares = 1
	}
	// All processes draw the new seeds from one number.
	if os.Getenv("MARS_SEED") == "" && !slices.Contains(args, "-test.short") {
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
