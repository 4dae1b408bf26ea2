// Package cli implements the commands of the causeway program: their flags, their output and their exit codes.
//
// The work is done elsewhere. The subpackages check, verify and demo implement those commands, internal/app runs
// standalone and the gateway, and internal/api/client calls a running mirror.
//
// A command that reads from the API is a query (query.go), and one that changes something is a verb (verb.go). Each is
// declared in the file of its noun, such as topics.go, and listed in that file's command group.
package cli
