package config

import "fmt"

// memoryPerRoute is how much of worker.memory each route needs: its connections, goroutines and metrics, and a
// guaranteed minimum of buffers that is worth a Fetch request.
const memoryPerRoute = 4 << 20

// CheckMemory returns an error if worker.memory is too small for a number of routes.
func (f *File) CheckMemory(routes int) error {
	needed := int64(routes) * memoryPerRoute
	if int64(f.Worker.Memory) >= needed {
		return nil
	}
	return InvalidValue("worker.memory (--memory)", f.Worker.Memory.String(), fmt.Sprintf(
		"is too small for %d routes, because each route needs %dMiB; raise it to at least %dMiB in every process, or remove a route",
		routes, memoryPerRoute>>20, needed>>20))
}
