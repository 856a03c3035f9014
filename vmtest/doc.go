// Package vmtest runs marsd on a stock Debian kernel in virtual machines, with a real
// /dev/nbd below /dev/mars, real file systems, and a power switch. Its files have the build tag e2e.
//
// The lab (lab_test.go, image_test.go) fetches the kernel, QEMU and a few tools as plain
// packages into a cache directory; nothing is installed, and no root rights are needed.
// A machine (vm_test.go) boots under QEMU's own emulation of the processor in a few
// seconds from an initramfs and obeys package agent over a serial line. A node
// (node_test.go) is a machine with marsd; its /mars and its disk are virtio disks that
// outlive the machine. The guest has no systemd and no udev: its init is a shell script
// of 40 lines, so each test here is also one of a start without both. Some tests let systemd
// take over (systemd_test.go), to run what users install.
//
// # Guarantees
//
//   - A panic, an oops or a hung task of the kernel, and a machine that ends without
//     being told to, fail the test, with the end of the console and of marsd's log.
//   - Each step has a time limit; a guest that hangs is ended and fails.
//   - QEMU does not outlive its test.
//   - A power cut is SIGKILL of QEMU: what has not reached the virtual disk by a FLUSH
//     or otherwise is lost with the memory of the guest.
//
// # Non-guarantees
//
//   - Figures of speed mean little under emulation; only ratios of one run do.
//   - The host's page cache survives a power cut of the guest, so a FLUSH that is
//     missing below the virtual disk is not seen; package crashdisk is for that.
//
// # Environment
//
//   - MARS_TESTS=all runs a few tests with few rounds, and MARS_TESTS=soak runs everything. Without it no machine boots.
//   - VMTEST is a comma separated list: "require" makes it an error that no machine can be booted, which otherwise
//     skips all tests; "ublk" runs the tests with that driver instead of NBD; "speed" enables the measurements.
//   - VMTEST_CPU and VMTEST_CORES are the model and the number of the emulated processors.
//   - VMTEST_KERNEL is the meta package of the kernel, as linux-image-cloud-amd64; else Linux 6.12
//     where apt offers it, and the default kernel of this Debian where not. It can also be the
//     absolute path of a directory into which the packages of a kernel were unpacked. The tests of
//     partitions, online growth and several queues of ublk need Linux 7.0 or newer, and two cores.
//   - VMTEST_LAB is the cache directory, else mars-vmtest in the user's.
package vmtest
