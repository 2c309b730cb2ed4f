package httpin

import (
	"encoding/json"
	"net/http"
)

// problem is an answer that is an error, in the form of RFC 9457 as the admin API has it.
type problem struct {
	status int
	detail string
}

func (p *problem) body() []byte {
	text, _ := json.Marshal(struct { // of texts and a number, so there is no error
		Title  string `json:"title"`
		Status int    `json:"status"`
		Detail string `json:"detail"`
	}{http.StatusText(p.status), p.status, p.detail})
	return append(text, '\n')
}

const problemType = "application/problem+json"

// refuse answers with an error before it is known which ingress is asked.
func refuse(w http.ResponseWriter, p *problem) {
	w.Header().Set("Content-Type", problemType)
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(p.status)
	_, _ = w.Write(p.body())
}

// fault is an answer of the ingress that is an error.
func fault(outcome string, status int, detail string) *reply {
	p := problem{status, detail}
	return &reply{outcome: outcome, status: status, header: http.Header{"Content-Type": {problemType}}, body: p.body(), reason: detail}
}
