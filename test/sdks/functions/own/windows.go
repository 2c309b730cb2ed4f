package main

import (
	"encoding/json"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

type note struct {
	WrittenAt time.Time `json:"written_at"`
	Text      string    `json:"text"`
}

type notes struct {
	Text string `json:"text"`
}

// windowFunction joins the texts of each window. The suite's windows_test.go has its settings.
func (f *function) windowFunction() statefun.Function {
	return statefun.Windows[note, notes]{
		Message: statefun.JSON[note]("sdks.types/Note"),
		Size:    time.Minute, Every: 25 * time.Second, Early: 10 * time.Second,
		Time: func(n note) time.Time { return n.WrittenAt },
		Add:  func(all *notes, n note) error { all.Text += n.Text; return nil },
		Result: func(ctx *statefun.Context, w statefun.Window[notes]) error {
			if w.Value.Text == "forget" {
				ctx.Forget()
			}
			value, err := json.Marshal(w)
			f.egress(ctx, string(value))
			return err
		},
	}.Function(statefun.TypeName(f.namespace + "/windows"))
}
