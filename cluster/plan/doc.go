// Package plan keeps the names that released versions have exported for the decisions of marsd. The planners themselves
// are in cluster/internal/planning.
//
// This package is not meant for other programs: use mars/cluster/admin. Its exported names stay, so that programs
// written for a released version compile.
package plan
