//go:build e2e

package csi_test

import (
	"testing"

	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/gomega"

	"mars/internal/testkit/testutil"
)

// TestSanity runs the conformance suite of the CSI project, in the long tier also with raw block volumes.
func TestSanity(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	kinds := []string{"mount", "block"}
	if testutil.Short() {
		kinds = kinds[:1]
	}
	for _, kind := range kinds {
		config := sanity.NewTestConfig()
		config.Address, config.ControllerAddress = "unix://"+c.a.Path("node"), "unix://"+c.c.Path("controller")
		config.TargetPath, config.StagingPath = c.a.Path("target"), c.a.Path("staging")
		config.TestVolumeSize, config.TestVolumeExpandSize = 16*mib, 32*mib
		config.TestVolumeAccessType, config.IdempotentCount = kind, 2
		ginkgo.Describe(kind, func() { t.Cleanup(sanity.GinkgoTest(&config).Finalize) })
	}
	suite, report := ginkgo.GinkgoConfiguration()
	suite.RandomSeed, report.NoColor, report.SilenceSkips = 1, true, true
	if !kernelNBD() { // a FUSE device cannot grow while it is mounted; package vmtest runs this spec
		suite.SkipStrings = append(suite.SkipStrings, "should work if node-expand is called after node-publish")
	}
	gomega.RegisterFailHandler(ginkgo.Fail)
	ginkgo.RunSpecs(t, "csi-sanity", suite, report)
	c.awaitEmpty()
}
