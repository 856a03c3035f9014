// Package member answers two questions for all features: what is a replica good for, and which member should become
// primary next. Reports, commands, marsd, the CSI driver and the Pacemaker agent ask here, so that they agree.
//
// A State describes one member by the links of its resource: how far its disk is synced, how its history relates to
// that of the primary, and which defects it has. The table in defects.go says how each Defect affects each Use.
// CompareCandidates ranks the candidates for a promotion.
//
// # Guarantees
//
//   - The package has no I/O and no clock. What the links do not tell comes from an Observer, or from State.Given.
//   - A question reads only the links that it needs, so a State is cheap to create.
//   - The ranking never trades writes for a lesser defect: of two candidates, the one that loses less comes first.
//
// # Non-guarantees
//
//   - The links of another member can be out of date. A member therefore checks its own state again before it serves
//     blocks or becomes primary.
//   - The table governs choices and advice. A command that names a member can accept a defect with --force.
//   - A Resource caches what it has derived, and is not safe for concurrent use.
package member
