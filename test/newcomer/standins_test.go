package newcomer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/pluginpb"
)

// standIns play programs that the tests cannot count on. Each knows only the forms that the manual uses.
var standIns = map[string]func(args []string) error{"protoc": protoc, "docker": docker}

// imageVariable names the folder that stands for the one image.
const imageVariable = "NEWCOMER_IMAGE"

// TestMain plays a stand-in if the test's program was started by its name.
func TestMain(m *testing.M) {
	play := standIns[filepath.Base(os.Args[0])]
	if play == nil {
		os.Exit(m.Run())
	}
	if err := play(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, os.Args, err)
		os.Exit(1)
	}
}

func (n *newcomer) installStandIns() {
	self, err := os.Executable()
	must(n.t, err)
	for name := range standIns {
		must(n.t, os.Symlink(self, filepath.Join(n.bin, name)))
	}
	n.environment = append(n.environment, imageVariable+"="+n.t.TempDir())
}

var errUnknownForm = errors.New("the test cannot play this")

// protoc compiles with the library that the worker has for schemas, and starts the real plug-in.
func protoc(args []string) error {
	name := args[len(args)-1]
	files, err := (&protocompile.Compiler{Resolver: &protocompile.SourceResolver{}}).Compile(context.Background(), name)
	if err != nil {
		return err
	}
	if message, ok := strings.CutPrefix(args[0], "--encode="); ok && len(args) == 2 {
		return encode(files[0].FindDescriptorByName(protoreflect.FullName(message)).(protoreflect.MessageDescriptor))
	}
	if len(args) != 3 || args[0] != "--go_out=." || !strings.HasPrefix(args[1], "--go_opt=") {
		return errUnknownForm
	}
	return generate(files[0], strings.TrimPrefix(args[1], "--go_opt="))
}

func encode(descriptor protoreflect.MessageDescriptor) error {
	message := dynamicpb.NewMessage(descriptor)
	text, err := io.ReadAll(os.Stdin)
	if err := errors.Join(err, prototext.Unmarshal(text, message)); err != nil {
		return err
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(message) // in the order of the fields, as protoc writes
	_, unwritten := os.Stdout.Write(encoded)
	return errors.Join(err, unwritten)
}

func generate(file protoreflect.FileDescriptor, options string) error {
	request := &pluginpb.CodeGeneratorRequest{FileToGenerate: []string{file.Path()}, Parameter: &options}
	request.ProtoFile = append(request.ProtoFile, protodesc.ToFileDescriptorProto(file))
	input, err := proto.Marshal(request)
	if err != nil {
		return err
	}
	plugIn := exec.Command("protoc-gen-go")
	plugIn.Stdin, plugIn.Stderr = bytes.NewReader(input), os.Stderr
	output, err := plugIn.Output()
	var response pluginpb.CodeGeneratorResponse
	if err := errors.Join(err, proto.Unmarshal(output, &response)); err != nil || response.Error != nil {
		return fmt.Errorf("protoc-gen-go: %v %s", err, response.GetError())
	}
	for _, f := range response.GetFile() {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(f.GetName()), 0o755), os.WriteFile(f.GetName(), []byte(f.GetContent()), 0o644))
	}
	return err
}

// docker runs what the Dockerfile runs, with this machine's Go in the place of the base image.
func docker(args []string) error {
	image := os.Getenv(imageVariable)
	switch line := strings.Join(args, " "); {
	case strings.HasPrefix(line, "build --platform linux/amd64 -t ") && args[5] == ".":
		return buildImage(image, args[4])
	case strings.HasPrefix(line, "run --rm -e "):
		entrypoint, err := os.ReadFile(filepath.Join(image, filepath.Base(args[4])))
		if err != nil {
			return fmt.Errorf("no such image was built: %w", err)
		}
		cmd := exec.Command(filepath.Join(image, "usr/local/bin", string(entrypoint)), args[5:]...)
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = image, []string{args[3]}, os.Stdout, os.Stderr
		return cmd.Run()
	}
	return errUnknownForm
}

func buildImage(image, tag string) error {
	text, err := os.ReadFile("Dockerfile")
	if err != nil {
		return err
	}
	script := []string{"context=$PWD", "mkdir -p $image/usr/local/bin"}
	for line := range strings.Lines(string(text)) {
		switch instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case instruction == "", instruction == "#", instruction == "FROM", instruction == "ENV", instruction == "USER":
		case instruction == "WORKDIR":
			script = append(script, "mkdir -p $image/build"+rest, "cd $image/build"+rest)
		case instruction == "COPY" && rest == ". .":
			script = append(script, `cp -R "$context"/. .`)
		case instruction == "COPY" && strings.HasPrefix(rest, "--from=build "):
			paths := strings.Fields(rest)
			script = append(script, "cp $image/build"+paths[1]+" $image"+paths[2])
		case instruction == "RUN":
			script = append(script, rest)
		case instruction == "ENTRYPOINT":
			var words []string
			if json.Unmarshal([]byte(rest), &words) != nil || len(words) != 1 {
				return fmt.Errorf("%w: %s", errUnknownForm, line)
			}
			script = append(script, "printf "+words[0]+" > $image/"+filepath.Base(tag))
		default:
			return fmt.Errorf("%w: %s", errUnknownForm, line)
		}
	}
	cmd := exec.Command("sh", "-ec", strings.Join(script, "\n"))
	// With an empty cache of modules, the build has only what is in its context.
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "image="+image, "GOMODCACHE="+filepath.Join(image, "modules")), os.Stdout, os.Stderr
	return cmd.Run()
}
