package controltest

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// Hindrances implements control.Worker. Nothing keeps the worker from its work.
func (w *Worker) Hindrances(context.Context) ([]control.Hindrance, error) { return nil, w.Err }

// Backlog implements control.Worker. It answers with Waits.
func (w *Worker) Backlog(context.Context) (control.Waiting, error) { return w.Waits, w.Err }

// Notes implements control.Worker.
func (w *Worker) Notes(context.Context) ([]control.Note, error) { return w.Noted, w.Err }

// Holdups implements control.Worker. Nothing waits for earlier messages.
func (w *Worker) Holdups(context.Context) (control.Holdups, error) { return control.Holdups{}, w.Err }
