package status

import "slices"

// Conditions is the table of all conditions. docs/reference/CONDITIONS.md is generated from it.
var Conditions []Condition

// byName has each of Conditions by its name.
var byName = map[string]*Condition{}

// The parts are complete only when all variables of the package have their values.
func init() {
	for _, c := range slices.Concat(
		replicationConditions, forecastConditions, saturationConditions, roleConditions,
		volumeConditions, pitrConditions, archiveConditions, policyConditions,
		targetConditions, unfinishedConditions, drainConditions, badBlockConditions,
		verifyConditions, checksumConditions, poolConditions, absenceConditions, admissionConditions,
		attachmentConditions, replicaConditions, autoFailoverConditions, serviceConditions,
		notifyConditions,
	) {
		Conditions = append(Conditions, *c)
		byName[c.Name] = c
	}
}

// table is the part of Conditions that one feature declares.
type table []*Condition

// add declares a condition. The arguments are its fields.
func (t *table) add(name string, severity Severity, state, problem, effect, action, on string, groups ...Group) *Condition {
	c := &Condition{Name: name, Severity: severity, State: state, Problem: problem, Effect: effect, Action: action, On: on}
	for _, g := range groups {
		c.groups |= g
	}
	*t = append(*t, c)
	return c
}

// has reports whether the table has the condition with the name.
func (t table) has(name string) bool { return slices.Contains(t, byName[name]) }

// Group is a set of conditions that are treated alike. It is the last column of the table.
type Group uint

const (
	aboutSpace         Group = 1 << iota // the file system of the tree is filling up
	aboutSource                          // the disk of the primary has errors; each member that copies it finds them
	aboutLag                             // an effect of other conditions, if there are any
	aboutDaemon                          // marsd does not run, answer or publish
	aboutCopies                          // the copies differ from the policy, which does not explain why a replica is behind
	lostContact                          // a node does not answer; the action brings it back
	lostPrimary                          // the designated primary does not answer
	effectOfSilence                      // an effect of the silence of the node that it is about, if that is unreachable
	expectedInDrain                      // expected while a drained node is off
	blocksApplication                    // an unreachable node blocks applications elsewhere, which a failover does not end
	tooFewMembers                        // too few members work
	lastCopy                             // the primary cannot serve, and no other member has a healthy copy
	withoutSuccessor                     // the primary is lost while no other member is consistent
	hiddenByCause                        // left out while a graver finding explains the state of the replica
	reportedByEachNode                   // each node finds the same fault

	// InProgress is work that marsd completes by itself. Other conditions tell when it stalls.
	InProgress
	// NotServed means that the resource or its service is down, for another cause than the mere silence of its primary.
	NotServed
	// PassingShortage is expected while a copy of the resource is syncing or switched off for maintenance.
	PassingShortage
	// PassingLag is expected while a node catches up after its return, and during a burst of writes.
	PassingLag
	// RepairedByInvalidate has marsadm invalidate as its action.
	RepairedByInvalidate
)

// Has reports whether the condition with the name belongs to the group.
func (g Group) Has(name string) bool {
	c, declared := byName[name]
	return declared && c.groups&g != 0
}

// in reports whether c belongs to a group.
func (c Condition) in(g Group) bool { return g.Has(c.Name) }
