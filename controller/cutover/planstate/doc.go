// Package planstate defines the states of a cutover plan and of its steps. The engine stores them, and the clients of
// the API read them.
package planstate
