package testkit

import (
	"hash/crc32"
	"os"
)

// SampleVariable is the name of an environment variable whose text decides which cases Sample returns. test/cmd/suite sets it to
// the hash of the commit, except in `make test-long`.
const SampleVariable = "CAUSEWAY_SAMPLE"

// Sample returns every nth case. One commit always gets the same cases, and successive commits get different ones. If
// SampleVariable is empty, as in a plain `go test`, Sample returns all cases.
func Sample[T any](cases []T, n int) []T {
	key := os.Getenv(SampleVariable)
	if key == "" {
		return cases
	}

	var sample []T
	first := int(crc32.ChecksumIEEE([]byte(key)) % uint32(n))
	for i := first; i < len(cases); i += n {
		sample = append(sample, cases[i])
	}
	return sample
}
