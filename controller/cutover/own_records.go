package cutover

import "context"

// OwnRecords is gaps.ForeignWatcher.OwnRecords on the leader.
func (m *Manager) OwnRecords(ctx context.Context, topics []string) (map[string]string, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.ReadTimeout)
	defer cancel()
	return current.watcher.Foreign.OwnRecords(ctx, topics)
}
