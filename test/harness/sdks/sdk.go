// Package sdks installs the StateFun SDKs, and the Python and JavaScript tools that tests need. It puts them into the user's cache folder
// with the ordinary clients of their languages (pip, npm, mvn, cargo). The suite that runs all SDKs is test/sdks.
package sdks

// An SDK is one published package, and how its program is started.
type SDK struct {
	// Name is the namespace of its functions and the name of its topics.
	Name string
	// Package is how the registry of its language calls it, with the version.
	Package string
	// Legacy says that it speaks the protocol of StateFun 2.2.
	Legacy bool
	// Mode is an argument for the program: whether a Python function is sync or async, or many for a server with an adapter.
	Mode string
	// Restarts says that a function that throws ends its process, so that something must start it again.
	Restarts bool

	install func(i *installer) (Program, error) // nil for the SDK of this checkout, which is built for each run
}

// Program says how to start the function server of an installed SDK. All programs take the same arguments.
type Program struct {
	Command []string
	// Env is added to the environment of the test.
	Env []string
}

// Own and OwnPython are the names of this project's SDKs, the only ones that have headers.
const (
	Own       = "own"
	OwnPython = "own-python"
)

// officialPython is the official Python SDK with the protobuf that it needs.
var officialPython = []string{"apache-flink-statefun==3.3.0", "protobuf==3.20.3"}

// forkPython is the fork of it that has newer releases.
var forkPython = []string{"flink-statefun==3.5.0", "protobuf==7.36.2"}

// All returns the SDKs that test/sdks runs.
func All() []SDK {
	old := []string{"apache-flink-statefun==2.2.2", "protobuf==3.20.3"}
	return []SDK{
		{Name: "go", Package: "github.com/apache/flink-statefun/statefun-sdk-go/v3 v3.3.0", install: (*installer).golang},
		{Name: Own, Package: "github.com/statefun-kafka/statefun-kafka/statefun"},
		{Name: OwnPython, Package: "this project's Python SDK", Mode: Many, install: (*installer).ownPython},
		{Name: "official-api", Package: "the official API on this project's Python SDK", Mode: "own", install: (*installer).officialAPI},
		{Name: "java", Package: "org.apache.flink:statefun-sdk-java 3.3.0", install: (*installer).java},
		{Name: "java-many", Package: "org.apache.flink:statefun-sdk-java 3.3.0", Mode: Many, install: (*installer).javaMany},
		{Name: "javascript", Package: "npm apache-flink-statefun 3.3.0", install: (*installer).javascript},
		{Name: "javascript-many", Package: "npm apache-flink-statefun 3.3.0", Mode: Many, install: (*installer).javascript},
		{Name: "python-sync", Package: "PyPI apache-flink-statefun 3.3.0", Mode: "sync", install: python(officialPython)},
		{Name: "python-async", Package: "PyPI apache-flink-statefun 3.3.0", Mode: "async", install: python(officialPython)},
		{Name: "python-many", Package: "PyPI apache-flink-statefun 3.3.0", Mode: Many, install: (*installer).pythonMany},
		{Name: "fork-sync", Package: "PyPI flink-statefun 3.5.0", Mode: "sync", install: python(forkPython)},
		{Name: "fork-async", Package: "PyPI flink-statefun 3.5.0", Mode: "async", install: python(forkPython)},
		{Name: "rust", Package: "crates.io statefun 0.2.0-alpha.2", Restarts: true, install: (*installer).rust},
		{Name: "python22-sync", Package: "PyPI apache-flink-statefun 2.2.2", Legacy: true, Mode: "sync", install: python(old)},
		{Name: "python22-async", Package: "PyPI apache-flink-statefun 2.2.2", Legacy: true, Mode: "async", install: python(old)},
	}
}
