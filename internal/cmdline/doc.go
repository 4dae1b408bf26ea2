// Package cmdline builds the `causeway` command lines that the status and the cutovers print: in remedies, in the reason
// of a plan that has ended early, and as the next step.
package cmdline
