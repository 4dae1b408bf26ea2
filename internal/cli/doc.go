// Package cli implements the commands of the causeway program: their flags, their output and their exit codes.
//
// The subpackages check, verify and demo implement the commands with those names. Package app runs the
// process of a mirror, and internal/api/client calls the API of a running mirror.
//
// A command that reads from the API is a query. A command that changes something is a mutation. Both are in
// client.go. A routeQuery (allroutes.go) is a query that covers all routes. Each command is declared in the file of its
// resource, such as topics.go, and is listed in that file's command group. Its long help and its examples are in
// help.yaml.
//
// The commands only display the verdict of package status. They have no health rule of their own.
package cli
