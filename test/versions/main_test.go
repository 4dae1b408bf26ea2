package versions_test

import (
	"path/filepath"
	"testing"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// program is the path of the causeway binary. It is global because TestMain has no other way to pass it to the tests.
var program string

func TestMain(m *testing.M) {
	kafkatest.Main(testkit.Built{M: m, Programs: []string{"causeway"}, Use: func(dir string) { program = filepath.Join(dir, "causeway") }})
}
