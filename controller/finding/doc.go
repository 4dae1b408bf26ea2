// Package finding has the blockers and warnings of cutovers.
//
// A check reports a code, an effect, a subject and a detail. The summary and the remedy come only from the catalogue in
// package status. Each code stands for one risk, so an operator who accepts a code accepts no other risk. The package
// does no I/O.
package finding
