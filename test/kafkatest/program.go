package kafkatest

import "github.com/causeway-mirror/causeway/test/kafkad"

// process is a server process, usually a JVM, that can be stopped and restarted.
type process = kafkad.Process

// Program is a process that a test runs, other than a broker or ZooKeeper. Kill, Stop, Pause, Resume and Log work as
// for a Broker. The caller must kill the process when the test ends.
type Program struct{ *process }

// NewProgram prepares a program. It appends its output to out.log in dir, which must exist and is its working directory.
func NewProgram(name, dir string, args ...string) *Program {
	return &Program{&process{Name: name, Dir: dir, Args: args}}
}

// Start starts or restarts the program. It does not wait for the program to be ready.
func (p *Program) Start() error { return p.Launch() }

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
