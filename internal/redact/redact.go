package redact

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Mask replaces a secret.
const Mask = "********"

var (
	privateKey = regexp.MustCompile(`(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----.*?(-----END [A-Z0-9 ]*PRIVATE KEY-----|$)`)
	// A password can contain an unescaped slash or at sign, so userinfo extends to the last at sign of the word.
	urlUserinfo = regexp.MustCompile(`(://)(?:[^\s"'/]*:[^\s"]*|[^\s"/]+)@`)
	// This matches user:password@host:port without a scheme.
	bareUserinfo = regexp.MustCompile(`[\w.%-]+:[^\s"/@][^\s"]*@([\w.-]+:\d+)`)
	urlQuery     = regexp.MustCompile(`(://[^\s"'?]*\?)[^\s"']+`)
	// This matches name=value, also inside text that was quoted with %q.
	assignment = regexp.MustCompile(`(?i)((?:password|secret|token) ?= ?)(?:\\".*\\"|"[^"\n]*"|'[^'\n]*'|[^\s"&]+)`)
)

// Text masks private keys, the userinfo and query of URLs, and the values of password=, secret= and token=.
func Text(text string) string {
	text = PrivateKeys(text)
	text = urlUserinfo.ReplaceAllString(text, "${1}"+Mask+"@")
	text = bareUserinfo.ReplaceAllString(text, Mask+"@${1}")
	text = urlQuery.ReplaceAllString(text, "${1}"+Mask)
	return assignment.ReplaceAllString(text, "${1}"+Mask)
}

// PrivateKeys masks the PEM blocks that hold a private key.
func PrivateKeys(text string) string { return privateKey.ReplaceAllString(text, Mask) }

// URL masks the userinfo and the query of one URL or address. The URL does not have to be valid.
func URL(text string) string {
	scheme, rest, found := strings.Cut(text, "://")
	if found {
		scheme += "://"
	} else {
		scheme = ""
		rest = text
	}

	at := strings.LastIndexByte(rest, '@')
	query := strings.IndexByte(rest, '?')
	// The boundary between password and query is ambiguous, so mask everything after the scheme.
	if query >= 0 && query < at {
		return scheme + Mask
	}
	if query >= 0 {
		rest = rest[:query+1] + Mask
	}
	if at >= 0 {
		rest = Mask + rest[at:]
	}
	return scheme + rest
}

// SecretFile returns the name of a secret's file and the error from reading it, both safe to print. Users sometimes
// put the secret itself where the file name belongs. The name is therefore masked unless it looks like a path.
func SecretFile(name string, err error) (string, error) {
	if looksLikePath(name) {
		return name, err
	}
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return Mask, errors.New(strings.ReplaceAll(err.Error(), name, Mask))
	}
	dir, _ := os.Getwd() // only a hint
	return Mask, fmt.Errorf("%w in %s (the file name is masked, "+
		"because the secret may have been entered as the file name by mistake)", pathErr.Err, dir)
}

// looksLikePath reports whether name is probably a file path. That is the case if the file exists, if its directory
// exists, or if the name begins like a path.
func looksLikePath(name string) bool {
	if filepath.IsAbs(name) || strings.HasPrefix(name, "./") || strings.HasPrefix(name, "../") {
		return true
	}
	if dir := filepath.Dir(name); dir != "." {
		name = dir
	}
	_, err := os.Lstat(name)
	return err == nil
}
