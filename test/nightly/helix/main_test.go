package helix_test

import (
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/javahelix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(javahelix.WithCleanup(m)) }
