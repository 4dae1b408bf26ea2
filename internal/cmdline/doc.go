// Package cmdline builds the `causeway` command lines that the status and the cutovers print: in remedies, in the reason
// of a plan that has ended early, and as the next step.
//
// A command gets its parts where they are known. The leader builds it with the options of the operator's request
// (Cutover), and always with --route, because plans and events are stored. The API removes --route from its responses
// while the deployment has one route. The CLI adds the flags that only it knows, such as --api.
package cmdline
