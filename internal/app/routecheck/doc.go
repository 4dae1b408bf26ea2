// Package routecheck builds the coordination.RouteCheck of a process.
package routecheck
