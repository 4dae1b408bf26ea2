// Package cmdline builds the `causeway` command lines that cutovers print: in remedies, in the reason of a plan that
// has ended early, and as the next step. No other code of a cutover formats a flag.
package cmdline
