// Package config defines the YAML configuration file: its sections, their defaults and their validation.
//
// All programs of a mirror use the same file format. Each program parses the whole file and validates only the sections
// that it uses, so a worker and its controller can share one file. The gateway has its own format (Gateway).
//
// Unknown keys are errors. Validation reports all errors at once, each with the key, the value and the reason. The
// package starts no goroutines.
//
// # The file and its routes
//
// A File holds the keys as the user wrote them, and belongs to the process. File.ForRoute resolves one direction of one
// route to a Route, which is what the components of that route take. Authority limits the routes that are added at run
// time, and Filter selects the topics of a route. The section Coordination selects the backend. The subpackage agreement
// compares the configurations of several processes.
//
// Each route is validated as if the section `route` defined it. A ValueError keeps its key and its flag as data, so the
// error can then name the key that the user wrote, such as routes[a-b].start.
//
// # Declaring a key
//
// A key is a field of File or of one of its sections. The field's comment is its text in
// docs/reference/configuration.md. Its struct tags declare the rest:
//
//	yaml:"linger"             the name of the key
//	default:"20ms"            the default, written as in a file; without this tag, it is the zero value
//	min:"0" max:"500ms"       inclusive limits; 0 stays valid for a key without a default, and turns its feature off
//	above:"0s"                an exclusive lower limit
//	oneof:"text json"         the valid words
//	flag:"memory SIZE"        the flag that overrides the key, and the word that stands for its value in the help text
//	help:"... as a SIZE"      the help text of the flag
//	suggest:"earliest latest" the words that shell completion offers, if other values are valid too
//	reload:"worker"           the components that apply a new value on SIGHUP (see Hooks); otherwise it needs a restart
//	fingerprint:"true"        the key decides which records are copied or how, so a worker must have the leader's value
//	advanced:"true"           lists the key in the advanced part of the reference
//
// The fields of Gateway have the same tags, except for the last three.
//
// Rules that involve several keys, or a parser, are code in the Validate methods. Components do not check these keys again.
//
// # Dependencies
//
// The programs import this package, and so do the packages that build components: internal/worker, internal/app and
// internal/ureplicator. They convert a Route to the Config of each component. This package imports the packages that
// define parts of the file, such as handler, kafka/cluster and spill/queue, and package coordination for the stored
// routes. It must not import connector, controller, the gateway or anything in internal/ureplicator.
package config
