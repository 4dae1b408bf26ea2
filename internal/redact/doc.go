// Package redact removes secrets from text that is printed or logged.
//
// A setting that is meant to hold a secret has the type cluster.Secret and masks itself. This package covers secrets
// in other places: credentials inside a URL, a private key pasted where a file name belongs, or a line of a
// properties file that was joined to the line before it. Detection is by pattern, so it can mask too much, and it
// cannot find a bare password in an unrelated setting.
//
// It has no goroutines.
package redact
