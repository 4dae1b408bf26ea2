// Package printable escapes text before it reaches a terminal or a log.
//
// Kafka clients choose their client IDs, group IDs and other names, and brokers quote those names in their errors. Such a
// name could clear the operator's screen, forge a line or a column, or look like another name. Causeway keeps each name
// unchanged in its state, its events and its API, because lookups need the real name. Only the outputs escape it:
//
//   - cli.Run wraps standard output and standard error in a Writer, and the CLI's tables escape each cell.
//   - program.NewLogger wraps the log in a Writer, and program.PrintError uses ErrorLines.
//   - The web UI applies the same rule to every text node, in printable.ts.
//
// Code that builds a message therefore escapes nothing. For a name in a command line, it uses package cmdline.
package printable
