// Package cli implements the commands of the causeway program.
package cli
