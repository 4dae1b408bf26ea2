package faults_test

import (
	"path/filepath"
	"testing"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// The paths of two causeway binaries: the normal build and a build with short timers. They are global because TestMain
// builds the binaries and has no other way to pass the paths to the tests.
var program, programWithShortTimers string

func TestMain(m *testing.M) {
	kafkatest.Main(testkit.Built{M: m, Programs: []string{"causeway", testkit.ShortTimers}, Use: func(dir string) {
		program, programWithShortTimers = filepath.Join(dir, "causeway"), filepath.Join(dir, testkit.ShortTimers)
	}})
}
