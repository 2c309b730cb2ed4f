package docs

import (
	"slices"
	"strings"
	"testing"
)

// command is one simple command of a shell text.
type command struct {
	page    string
	line    int
	words   []string
	alone   bool   // it reads and writes no file or pipe
	comment string // behind it, on its line
	into    string // the file that it writes with >
}

func (c *command) String() string { return strings.Join(c.words, " ") }

// shell reads the commands of a shell text, as far as pages need it: quotes, comments, pipes, redirections and lines that go on.
func shell(text string) []command {
	s := &scanner{line: 1}
	for rest := text; rest != ""; {
		rest = rest[s.step(rest):]
	}
	s.end()
	return s.commands
}

type scanner struct {
	commands []command
	current  command
	word     *strings.Builder // nil between words
	quote    byte             // the quote that is open
	file     byte             // < or >: the next word is the file of this redirection
	piped    bool             // the current command reads from a pipe
	line     int
}

// step takes in the start of the rest and returns its length.
func (s *scanner) step(rest string) int {
	c := rest[0]
	if c == '\n' {
		defer func() { s.line++ }()
	}
	switch {
	case s.quote != 0 && c == s.quote:
		s.quote = 0
	case s.quote != 0:
		s.add(c)
	case strings.HasPrefix(rest, "\\\n"):
		s.endWord()
		s.line++
		return 2
	case c == '\'' || c == '"':
		s.quote = c
		s.open()
	case c == '#' && s.word == nil:
		end := strings.IndexByte(rest+"\n", '\n')
		s.current.comment = strings.TrimSpace(rest[1:end])
		return end
	case c == ' ' || c == '\t':
		s.endWord()
	case c == '|':
		s.current.alone = false
		s.end()
		s.piped = true
	case c == '\n' || c == ';':
		s.end()
	case c == '<' || c == '>':
		s.endWord()
		s.current.alone, s.file = false, c
	default:
		s.add(c)
	}
	return 1
}

func (s *scanner) open() {
	if s.word != nil {
		return
	}
	if len(s.current.words) == 0 {
		s.current.line, s.current.alone = s.line, !s.piped
	}
	s.word = &strings.Builder{}
}

func (s *scanner) add(c byte) {
	s.open()
	s.word.WriteByte(c)
}

func (s *scanner) endWord() {
	if s.word == nil {
		return
	}
	switch s.file {
	case 0:
		s.current.words = append(s.current.words, s.word.String())
	case '>':
		s.current.into = s.word.String()
	}
	s.word, s.file = nil, 0
}

func (s *scanner) end() {
	s.endWord()
	if len(s.current.words) > 0 {
		s.commands = append(s.commands, s.current)
	}
	s.current, s.piped = command{}, false
}

// commands are those of the shell blocks of a page, of the lines behind a prompt, and those in the text that begin with one of our programs.
func commands(p *page) (found []command) {
	for _, b := range p.blocks {
		switch b.language {
		case "sh":
			found = append(found, p.commandsAt(b.line, b.text)...)
		case "":
			found = append(found, p.typed(b)...)
		}
	}
	for _, at := range code.FindAllStringIndex(p.prose, -1) {
		if text := strings.ReplaceAll(p.prose[at[0]+1:at[1]-1], "\n", " "); ours(text) {
			found = append(found, p.commandsAt(lineOf(p.prose, at[0]), text)...)
		}
	}
	return found
}

// commandsAt are the commands of a shell text that begins in a line of the page.
func (p *page) commandsAt(line int, text string) []command {
	found := shell(text)
	for i := range found {
		found[i].page = p.path
		found[i].line += line - 1
	}
	return found
}

// typed are the commands of a block that shows a terminal.
func (p *page) typed(b block) (found []command) {
	for i, line := range strings.Split(b.text, "\n") {
		if text, prompt := strings.CutPrefix(line, "$ "); prompt || ours(line) {
			found = append(found, p.commandsAt(b.line+i, text)...)
		}
	}
	return found
}

// ours tells whether a text begins with a program of this repository.
func ours(text string) bool {
	return slices.ContainsFunc([]string{"statefun-kafka ", "bin/statefun-kafka ", "make ", "go run ./"},
		func(program string) bool { return strings.HasPrefix(text, program) })
}

func TestShellIsReadAsShellsReadIt(t *testing.T) {
	t.Parallel()
	got := shell("a 'b c'=\"d\" \\\n  e   # why\n\nf < g | h '\n' > i\n")
	want := []command{
		{line: 1, words: []string{"a", "b c=d", "e"}, alone: true, comment: "why"},
		{line: 4, words: []string{"f"}},
		{line: 4, words: []string{"h", "\n"}, into: "i"},
	}
	same := func(a, b command) bool {
		return a.line == b.line && slices.Equal(a.words, b.words) && a.alone == b.alone && a.comment == b.comment && a.into == b.into
	}
	if !slices.EqualFunc(got, want, same) {
		t.Errorf("read as %+v", got)
	}
}
