package testutil

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
)

// ParallelTests sets how many tests that call t.Parallel run at the same time, for packages whose tests mostly wait.
// The default of the testing package is the number of CPUs. An explicit -parallel has priority. Call it from TestMain.
func ParallelTests(n int) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", strconv.Itoa(n))
	}
}

var loopbacks atomic.Uint32

// Loopback returns an address in 127.0.0.0/8 for one node of a test. No other running test has the same address. So a
// port that was free there stays free, also while the node restarts.
func Loopback() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 16+pid>>8%224, pid%256, 1+loopbacks.Add(1)%254)
}
