// Package versions tests how the mirror handles topics that are deleted, recreated or emptied, on brokers with and
// without topic IDs. It holds all tests that need old Kafka releases. The tests share one broker per release.
// Of the old releases, only Kafka 1 runs without CAUSEWAY_LONG=1.
package versions
