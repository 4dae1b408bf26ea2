package gateway_test

import (
	"path/filepath"
	"testing"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// program is the path of the causeway binary under test. TestMain builds it once.
var program string

func TestMain(m *testing.M) {
	kafkatest.Main(testkit.Built{M: m, Programs: []string{"causeway"}, Use: func(dir string) { program = filepath.Join(dir, "causeway") }})
}
