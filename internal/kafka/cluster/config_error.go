package cluster

import "strings"

// ConfigError describes one invalid setting. Its Value is never a secret.
type ConfigError struct {
	// Key is the name of the setting as the user wrote it: a configuration file key or a Java property.
	Key string
	// Value is the configured value. It is empty if the value is missing or secret.
	Value string
	// Reason describes the problem, and Hint describes how to fix it.
	Reason, Hint string
	// Err is the underlying error, if any.
	Err error
}

// Error returns a single line with the key, the value, the reason and the hint.
func (f *ConfigError) Error() string {
	var b strings.Builder
	b.WriteString(f.Key)
	if f.Value != "" {
		b.WriteString(" \"" + f.Value + "\"")
	}
	b.WriteString(": " + f.Reason)
	if f.Err != nil {
		b.WriteString(": " + f.Err.Error())
	}
	if f.Hint != "" {
		b.WriteString("; " + f.Hint)
	}
	return b.String()
}

// Unwrap returns the cause.
func (f *ConfigError) Unwrap() error { return f.Err }
