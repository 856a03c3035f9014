// Package rules has the preconditions (Check...) and plans (Plan...) that several features share. It also has those of
// automatic failover, point-in-time recovery, scrubs, and retention and backup policies. Features with more rules have
// a package below this one.
//
// All rules are pure functions of a tree. A check returns a refusal, and a plan a batch of changes. The changes and
// their order are those of the original, so that `ln -s` can do the same.
package rules
