// Package bank has errors that the shop imports.
package bank

import (
	"errors"

	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// Only ErrDeclined can be the error of a step.
var (
	ErrDown     = errors.New("down")
	ErrDeclined = workflow.NewError("declined", "the card is declined")
)
