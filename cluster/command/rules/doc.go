// Package rules has the preconditions (Check...) and plans (Plan...) of the commands, which package ops carries out. The
// name of a file begins with its subject.
//
// All rules are pure functions of a tree. A check returns a refusal, and a plan a batch of changes. The changes and
// their order are those of the original, so that `ln -s` can do the same.
package rules
