package serve

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/devregistry"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const registryAddrFlag = "registry-addr"

// devRegistryFlags are the flags for the embedded schema registry of dev.
type devRegistryFlags struct {
	addr      string
	addrGiven bool
	schemas   []string
}

func (f *devRegistryFlags) add(flags *pflag.FlagSet) {
	cli.AddHostPort(flags, &f.addr, registryAddrFlag, "127.0.0.1:8081", "address of the schema registry; port 0 picks a free port")
	flags.StringArrayVar(&f.schemas, "schema", nil,
		"schema to register at the start, SUBJECT=FILE: .avsc is Avro, .proto Protobuf, .json JSON Schema; can be repeated")
}

// A schemaFile is a file that --schema names.
type schemaFile struct {
	subject, path, text string
	format              schemas.Format
}

var formatsBySuffix = map[string]schemas.Format{".avsc": schemas.Avro, ".proto": schemas.Protobuf, ".json": schemas.JSON}

// read reads and checks the schema files, so that a mistake is found before anything starts.
func (f *devRegistryFlags) read() (files []schemaFile, err error) {
	for _, pair := range f.schemas {
		file, err := readSchema(pair)
		if err != nil {
			return nil, cli.Usagef("--schema %s: %w", pair, err)
		}
		files = append(files, file)
	}
	return files, nil
}

func readSchema(pair string) (f schemaFile, err error) {
	f.subject, f.path, _ = strings.Cut(pair, "=")
	if f.subject == "" || f.path == "" {
		return f, errors.New("want SUBJECT=FILE, like orders-value=order.avsc")
	}
	f.format = formatsBySuffix[strings.ToLower(filepath.Ext(f.path))]
	if f.format == "" {
		return f, errors.New("the name of the file must end in .avsc for Avro, .proto for Protobuf or .json for JSON Schema")
	}
	text, err := os.ReadFile(f.path)
	if err != nil {
		return f, err
	}
	// Windows PowerShell saves UTF-16, with a byte order mark that says so.
	text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err != nil {
		return f, err
	}
	f.text = string(text)
	if _, err := schemas.Parse(f.format, f.text, nil); err != nil {
		return f, fmt.Errorf("the schema is not valid as %s: %w", f.format, err)
	}
	return f, nil
}

// start starts the registry and returns its URL. If nothing needs a registry, the URL is empty and the port stays free for other programs.
func (f *devRegistryFlags) start(p *cli.Program, m *module.Module, files []schemaFile, dataDir string) (url string, stop func(), err error) {
	if len(m.Registries) == 0 && len(files) == 0 && !f.addrGiven {
		return "", func() {}, nil
	}
	r, err := devregistry.Start(devregistry.Config{Addr: f.addr, DataDir: dataDir, Logger: p.Log, Listen: p.Network.Listen})
	if err != nil {
		return "", nil, suggestAddrFlag(err, registryAddrFlag)
	}
	for _, file := range files {
		id, err := r.Set(file.subject, file.format, file.text)
		if err != nil {
			r.Close()
			return "", nil, fmt.Errorf("register %s: %w", file.path, err)
		}
		p.Log.Info("schema registered", "subject", file.subject, "id", id, "file", file.path)
	}
	url = "http://" + cli.DialAddress(r.Addr())
	fmt.Fprintf(p.Out, "Schema registry: %s\n", url)
	return url, r.Close, nil
}
