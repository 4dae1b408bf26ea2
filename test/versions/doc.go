// Package versions tests how the mirror handles topics that are deleted, recreated or emptied, on brokers with and
// without topic IDs. It holds all tests that need old Kafka releases. The tests share one broker per release.
package versions
