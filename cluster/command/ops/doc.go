// Package ops carries out the commands: it checks with package rules, writes links, and waits for marsd. marsadm,
// package admin and the controllers all call these functions, each with a control.Session.
//
// The name of a file begins with its subject. operation_*.go has the steps that several subjects share.
package ops
