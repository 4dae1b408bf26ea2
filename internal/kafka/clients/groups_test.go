package clients

import (
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// If the lineage records cannot be read, topics start unchecked.
func TestLineageRecordsAreReadFromACoordinatorThatIsTooSlowForGroupSync(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		fake := kfaketest.NewCluster(t)
		s, err := New(cluster.RoleTarget, cluster.Config{Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
		require.NoError(t, err)
		t.Cleanup(s.Close)
		received := make(chan struct{})
		respond := make(chan struct{})
		read := make(chan error, 1)
		onReceived := sync.OnceFunc(func() { close(received) })
		fake.ControlKey(int16(kmsg.OffsetFetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			onReceived()
			fake.SleepControl(func() { <-respond })
			return nil, nil, false
		})

		go func() {
			_, readErr := s.Groups.GroupMetadata(t.Context(), "lineage")
			read <- readErr
		}()
		<-received
		syncErr := s.GroupSync.Fetch(t.Context(), []string{"application"})["application"].Err
		close(respond)
		require.Error(t, syncErr)
		require.NoError(t, <-read)
	})
}
