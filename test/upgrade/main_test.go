package upgrade_test

import (
	"testing"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// programs is the directory of the programs under test.
var programs string

func TestMain(m *testing.M) {
	kafkatest.Main(testkit.Built{
		M: m, Programs: []string{"worker", "controller", "causeway"}, Use: func(dir string) { programs = dir },
	})
}
