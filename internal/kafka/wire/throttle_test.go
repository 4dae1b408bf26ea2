package wire

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The broker responds on other connections, but never to the Fetch request.
func TestWaitForADelayedResponseIsLimited(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.MaxVersions(kversion.V1_1_0()))
	kc.ControlKey(keyFetch, func(kmsg.Request) (kmsg.Response, error, bool) { return nil, nil, true })
	cfg := quick()
	cfg.ProbeTimeout = 100 * time.Millisecond
	cfg.RequestTimeout = 100 * time.Millisecond
	cfg.MaxResponseDelay = 500 * time.Millisecond
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, cfg)
	var conn *Conn
	testkit.AwaitTrue(t, func() bool { // the short timeouts can expire on a busy machine
		var err error
		conn, err = c.Dial(t.Context(), 0)
		return err == nil
	})
	defer conn.Close()
	_, _, err := conn.Fetch(t.Context(), kmsg.NewPtrFetchRequest(), slab.NewPool(slab.NewBudget(1<<20), 0), 0)
	require.ErrorAs(t, err, new(*LinkError))
}
