//go:build !simulatedclock

package simulation

func runtimeTables() (reasons []string, idle []bool) { return nil, nil }
