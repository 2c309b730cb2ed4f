package control

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// Modules lets operators change the module of a worker while it runs.
type Modules interface {
	// Module tells which module runs in this worker, and since when.
	Module(ctx context.Context) (Module, error)
	// Reload reads the module files of this worker again and applies what has changed. What is wrong with them is in the answer.
	Reload(ctx context.Context, r Reload) (Reloaded, error)
}

// Module is the module that runs in a worker.
type Module struct {
	Worker   string    `json:"worker"`
	Version  string    `json:"version" doc:"Short checksum of the module with all its defaults: workers with the same one run the same module"`
	Since    time.Time `json:"since" doc:"When the worker took the module into use"`
	Template string    `json:"template,omitempty" doc:"The same checksum with placeholders in the place of their values"`
	// Refused is there while the worker goes on with a module that is not the one in its files.
	Refused *ModuleRefusal `json:"refused,omitempty" doc:"The files of the worker have another module that it has refused; absent if they have not"`
}

// ModuleRefusal tells why a worker has not taken the module that its files have now.
type ModuleRefusal struct {
	Problem string    `json:"problem" doc:"An error in the files, or a change that needs a restart"`
	Since   time.Time `json:"since" doc:"When the worker refused the files first"`
}

// Reload says who wants the module files to be read again.
type Reload struct {
	DryRun bool // check the files and change nothing
	Caller string
	From   string // network address of the caller
}

// Reloaded is what came of it in one worker.
type Reloaded struct {
	Worker  string         `json:"worker"`
	Applied bool           `json:"applied" doc:"The worker runs with the changes now; false if there are none, in a dry run, and if there is a problem"`
	Changes []ModuleChange `json:"changes" doc:"Differences between the module that runs and the files"`
	// Warnings do not keep the worker from taking the files.
	Warnings []string `json:"warnings,omitempty" doc:"What is suspicious in the files, such as a key that nobody knows"`
	Problem  string   `json:"problem,omitempty" doc:"Why nothing was changed: an error in the files, or a change that needs a restart"`
}

// ModuleChange is one difference between two versions of a module.
type ModuleChange struct {
	Part    string `json:"part" doc:"Part of the module: application, or endpoint, ingress or egress with its name"`
	Key     string `json:"key,omitempty" doc:"Key in the module file; absent if the whole part was added or removed"`
	Before  string `json:"before,omitempty" doc:"Value before, without secrets"`
	After   string `json:"after,omitempty" doc:"Value now, without secrets"`
	Refused string `json:"refused,omitempty" doc:"Why a running worker cannot apply the change; absent if it can"`
	// Condition is there only if nobody has asked the application.
	Condition string `json:"condition,omitempty" doc:"The condition under which a running worker can apply the change"`
	// Warning does not keep a worker from applying the change.
	Warning string `json:"warning,omitempty" doc:"What the change may do to stored states"`
	// Ingress says that it changes what is read.
	Ingress bool `json:"-"`
}

// The values of a part that came or went as a whole.
const (
	PartNew     = "new"
	PartRemoved = "removed"
)

// String is the change on one line.
func (c ModuleChange) String() string {
	text := c.Part + ": "
	switch {
	case c.Key == "":
		text += cmp.Or(c.After, c.Before)
	case c.Before == "":
		text += fmt.Sprintf("%s %s (%s)", c.Key, c.After, PartNew)
	case c.After == "":
		text += fmt.Sprintf("%s %s (%s)", c.Key, c.Before, PartRemoved)
	case c.Before == c.After:
		text += c.Key + " (the difference is a secret)"
	default:
		text += fmt.Sprintf("%s %s → %s", c.Key, c.Before, c.After)
	}
	if c.Condition != "" {
		text += ": a running worker applies it if " + c.Condition
	}
	if c.Refused != "" {
		text += ": not while the worker runs: " + c.Refused
	}
	if c.Warning != "" {
		text += "; warning: " + c.Warning
	}
	return text
}
