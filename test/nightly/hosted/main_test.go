package hosted

import (
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }
