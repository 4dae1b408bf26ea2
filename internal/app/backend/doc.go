// Package backend connects a process of any program to the coordination backend of its deployment, and runs its routes.
package backend
