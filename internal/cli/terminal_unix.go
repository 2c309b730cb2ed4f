//go:build unix

package cli

import "golang.org/x/sys/unix"

// TerminalColumns returns the width of a terminal, and 0 if the stream is no terminal.
func TerminalColumns(stream any) int {
	f, ok := fileOf(stream)
	if !ok {
		return 0
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	switch {
	case err != nil:
		return 0
	case size.Col == 0: // the terminal does not report its width
		return defaultColumns
	}
	return int(size.Col)
}
