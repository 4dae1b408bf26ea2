//go:build !linux

package worker

import "errors"

// FreeBytes is not supported on this platform.
func FreeBytes(string) (float64, error) { return 0, errors.ErrUnsupported }
