//go:build !unix

package cli

// TerminalColumns returns 0 if the stream is no terminal, and otherwise a default, because the width is not known on this system.
func TerminalColumns(stream any) int {
	if f, ok := fileOf(stream); ok && IsTerminal(f) {
		return defaultColumns
	}
	return 0
}
