package journeys

import (
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// This file has the steps in which a team changes or reads its topic configs.

func (c *company) setConfig(s *site, topic, key, value string) {
	results, err := s.Admin.AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	require.NoError(c.t, err)
	require.NoError(c.t, results[0].Err)
}

func (c *company) showConfig(s *site, topic, key string) string {
	results, err := s.Admin.DescribeTopicConfigs(c.t.Context(), topic)
	require.NoError(c.t, err)
	require.NoError(c.t, results[0].Err)
	for _, config := range results[0].Configs {
		if config.Key == key {
			return config.MaybeValue()
		}
	}
	return "not set"
}

// enforceRetention makes both clusters delete their expired records every second, instead of every hour.
func (c *company) enforceRetention() {
	var cleaner sync.WaitGroup
	c.t.Cleanup(cleaner.Wait)
	cleaner.Go(func() {
		backoff.Every(c.t.Context(), time.Second, func() {
			c.a.fake.ApplyRetention()
			c.b.fake.ApplyRetention()
		})
	})
}
