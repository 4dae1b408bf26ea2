package kafkatest

import "github.com/causeway-mirror/causeway/test/kit/kafkad"

// process is a server process, usually a JVM, that can be stopped and restarted.
type process = kafkad.Process

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
