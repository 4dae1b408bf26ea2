package connector_test

import (
	"flag"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // the tests mostly wait; the command line overrides this
	kafkatest.Main(m)
}
