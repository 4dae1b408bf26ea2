package kafkatest_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// echo returns a proxy in front of an echo server.
func echo(t *testing.T) *kafkatest.Proxy {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				_, _ = io.Copy(c, c)
				_ = c.Close()
			})
		}
	})
	p, err := kafkatest.NewProxy(ln.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, p.Close())
		require.NoError(t, ln.Close())
		wg.Wait()
	})
	return p
}

func dial(t *testing.T, p *kafkatest.Proxy) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", p.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// ping sends a byte and waits for its echo until the timeout expires.
func ping(c net.Conn, within time.Duration) error {
	if _, err := c.Write([]byte{1}); err != nil {
		return err
	}
	if err := c.SetReadDeadline(time.Now().Add(within)); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

func TestProxyDelaysWithoutLimitingThroughput(t *testing.T) {
	t.Parallel()
	p := echo(t)
	c := dial(t, p)
	p.SetDelay(200 * time.Millisecond)
	start := time.Now()
	require.NoError(t, ping(c, testkit.Timeout))
	require.GreaterOrEqual(t, time.Since(start), 400*time.Millisecond)

	// With one chunk of 64 KiB in flight, each direction would need 512 delays for 32 MiB, which exceeds the deadline.
	p.SetDelay(300 * time.Millisecond)
	sent := bytes.Repeat([]byte("0123456789abcdef"), 2<<20)
	var wg sync.WaitGroup
	wg.Go(func() {
		_, _ = c.Write(sent)
		_ = c.(*net.TCPConn).CloseWrite()
	})
	require.NoError(t, c.SetReadDeadline(time.Now().Add(testkit.Timeout)))
	got, err := io.ReadAll(c)
	wg.Wait()
	require.NoError(t, err)
	require.True(t, bytes.Equal(sent, got), "%d of %d bytes", len(got), len(sent))
}

func TestProxyCutResetsConnectionsAndServesNewOnes(t *testing.T) {
	t.Parallel()
	p := echo(t)
	c := dial(t, p)
	require.NoError(t, ping(c, testkit.Timeout))
	p.Cut()
	require.Error(t, ping(c, testkit.Timeout))
	require.NoError(t, ping(dial(t, p), testkit.Timeout))
}

func TestProxyBlackholeHoldsBytesUntilHealed(t *testing.T) {
	t.Parallel()
	p := echo(t)
	c := dial(t, p)
	require.NoError(t, ping(c, testkit.Timeout))
	p.Blackhole()
	var timeout net.Error
	require.ErrorAs(t, ping(c, 300*time.Millisecond), &timeout)
	require.True(t, timeout.Timeout())
	require.ErrorAs(t, ping(dial(t, p), 300*time.Millisecond), &timeout, "a new connection")
	require.NoError(t, p.Heal())
	require.NoError(t, c.SetReadDeadline(time.Now().Add(testkit.Timeout)))
	_, err := io.ReadFull(c, make([]byte, 1)) // the echo that was held back
	require.NoError(t, err)
	require.NoError(t, ping(c, testkit.Timeout))
}

func TestProxyBlocksOnlyResponses(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, ln.Close()) }()
	p, err := kafkatest.NewProxy(ln.Addr().String())
	require.NoError(t, err)
	defer func() { require.NoError(t, p.Close()) }()
	c := dial(t, p)
	s, err := ln.Accept()
	require.NoError(t, err)
	defer func() { _ = s.Close() }()

	p.HoldResponses()
	require.NoError(t, c.SetDeadline(time.Now().Add(testkit.Timeout)))
	require.NoError(t, s.SetDeadline(time.Now().Add(testkit.Timeout)))
	_, err = c.Write([]byte("ask"))
	require.NoError(t, err)
	got := make([]byte, 3)
	_, err = io.ReadFull(s, got)
	require.NoError(t, err, "requests must be forwarded")
	require.Equal(t, "ask", string(got))
	_, err = s.Write([]byte("result"))
	require.NoError(t, err)
	require.NoError(t, c.SetReadDeadline(time.Now().Add(300*time.Millisecond)))
	var timeout net.Error
	_, err = c.Read(got)
	require.ErrorAs(t, err, &timeout, "responses must be blocked")
	require.NoError(t, p.Heal())
	require.NoError(t, c.SetReadDeadline(time.Now().Add(testkit.Timeout)))
	got = make([]byte, 6)
	_, err = io.ReadFull(c, got)
	require.NoError(t, err)
	require.Equal(t, "result", string(got))
}

func TestProxyRefusesUntilHealed(t *testing.T) {
	t.Parallel()
	p := echo(t)
	c := dial(t, p)
	require.NoError(t, ping(c, testkit.Timeout))
	p.Refuse()
	require.Error(t, ping(c, testkit.Timeout))
	_, err := net.Dial("tcp", p.Addr())
	require.Error(t, err)
	require.NoError(t, p.Heal())
	require.NoError(t, ping(dial(t, p), testkit.Timeout))
}

func TestClientsKeepUsingTheProxy(t *testing.T) {
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			// Blocking another test's proxy must not affect this test.
			kafkatest.Shared(t, version).Broker(0).Proxy().Blackhole()
			c, topic := kafkatest.Shared(t, version), kafkatest.Name(t, "topic")
			proxy := c.Broker(0).Proxy()
			c.CreateTopic(t, topic, 1, nil)
			cl := c.Client(t, kgo.SeedBrokers(c.ProxyBootstrap()...))
			md, err := kadm.NewClient(cl).BrokerMetadata(t.Context())
			require.NoError(t, err)
			require.Len(t, md.Brokers, 1)
			require.Equal(t, proxy.Addr(), fmt.Sprintf("%s:%d", md.Brokers[0].Host, md.Brokers[0].Port))
			testkit.AwaitTrue(t, func() bool {
				found := kadm.NewClient(cl).FindGroupCoordinators(t.Context(), topic)[topic]
				return found.Err == nil && fmt.Sprintf("%s:%d", found.Host, found.Port) == proxy.Addr()
			}, "the coordinator's address is not the proxy's")

			produce(t, cl, topic, 0, 10)
			proxy.SetDelay(100 * time.Millisecond)
			start := time.Now()
			produce(t, cl, topic, 10, 10)
			require.GreaterOrEqual(t, time.Since(start), 200*time.Millisecond)
			proxy.Cut()
			produce(t, cl, topic, 20, 10)
			consume(t, c, topic, 30)
		})
	}
}
