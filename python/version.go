// Package python hands the file VERSION to package internal/version, and is no API for programs.
// The file lies here because users copy this folder, and Go embeds no file from outside a package.
package python

import _ "embed"

// VersionFile is the text of the file VERSION.
//
//go:embed VERSION
var VersionFile string
