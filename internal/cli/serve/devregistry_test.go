package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestSchemaFilesAsPeopleSaveThem(t *testing.T) {
	const text = "// Größe\r\n{\"type\": \"enum\", \"name\": \"Size\",\r\n \"symbols\": [\"S\" /* , \"M\" */]}\r\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	read := func(saved string) (schemaFile, error) {
		path := filepath.Join(t.TempDir(), "size.avsc")
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		return readSchema("sizes-value=" + path)
	}
	for _, saved := range []string{text, "\ufeff" + text, wide} {
		if file, err := read(saved); err != nil || file.text != text {
			t.Errorf("%q is read as %q: %v", saved, file.text, err)
		}
	}
	if _, err := read(strings.Replace(text, `"S"`, `"S",`, 1)); !strings.Contains(fmt.Sprint(err), "line 3") {
		t.Error(err)
	}
}
