package module

type printedHTTPEgress struct {
	ID                printed            `json:"id"`
	URL               printed            `json:"url,omitempty"`
	Endpoint          printed            `json:"endpoint,omitempty"`
	Headers           map[string]printed `json:"headers,omitempty"`
	KeyHeader         printed            `json:"keyHeader"`
	Concurrent        int                `json:"concurrent"`
	PerSecond         int                `json:"perSecond"`
	PerAddress        int                `json:"perAddress"`
	Timeout           printed            `json:"timeout"`
	Drain             printed            `json:"drain,omitempty"`
	MaxAttempts       int                `json:"maxAttempts"`
	GiveUpAfter       printed            `json:"giveUpAfter"`
	MaxAnswer         printed            `json:"maxAnswer"`
	MaxWaiting        int                `json:"maxWaiting"`
	Paused            bool               `json:"paused"`
	TrustCACerts      printed            `json:"trust_cacerts,omitempty"`
	ClientCert        printed            `json:"client_cert,omitempty"`
	ClientKey         printed            `json:"client_key,omitempty"`
	ClientKeyPassword printed            `json:"client_key_password,omitempty"`
}

func (e *HTTPEgress) print() Document {
	spec := printedHTTPEgress{
		ID: printed(e.ID.String()), URL: printed(e.Shown()), KeyHeader: printed(e.KeyHeader),
		Concurrent: e.Concurrent, PerSecond: e.PerSecond, PerAddress: e.PerAddress,
		Timeout: printDuration(e.Timeout), MaxAttempts: e.MaxAttempts, GiveUpAfter: printDuration(e.GiveUpAfter),
		MaxAnswer: printMemory(e.MaxAnswerBytes), MaxWaiting: e.MaxWaiting, Paused: e.Paused,
		TrustCACerts: printed(e.TrustCACerts), ClientCert: printed(e.ClientCert), ClientKey: printed(e.ClientKey), ClientKeyPassword: printed(e.ClientKeyPassword),
	}
	if e.Endpoint != nil {
		spec.URL, spec.Endpoint = "", printed(e.Functions.String())
	}
	if e.Drain > 0 {
		spec.Drain = printDuration(e.Drain)
	}
	for _, h := range e.Headers {
		if spec.Headers == nil {
			spec.Headers = map[string]printed{}
		}
		spec.Headers[h.Name] = printed(h.Shown())
	}
	return Document{Kind: kindHTTPEgress, Spec: spec}
}

type printedHTTPIngress struct {
	Listen      printed               `json:"listen"`
	TLSCert     printed               `json:"tls_cert,omitempty"`
	TLSKey      printed               `json:"tls_key,omitempty"`
	Tokens      printed               `json:"tokens,omitempty"`
	Origins     []printed             `json:"origins,omitempty"`
	Functions   []printedHTTPFunction `json:"functions"`
	Wait        printed               `json:"wait"`
	KeepAnswers printed               `json:"keepAnswers"`
	MaxBody     printed               `json:"maxBody"`
	MaxOpen     int                   `json:"maxOpen"`
}

type printedHTTPFunction struct {
	Function  printed   `json:"function"`
	ValueType printed   `json:"valueType,omitempty"`
	Read      []printed `json:"read,omitempty"`
	Answer    bool      `json:"answer"`
	Types     []printed `json:"types,omitempty"`
	Headers   []printed `json:"headers,omitempty"`
	Query     []printed `json:"query,omitempty"`
	Anonymous bool      `json:"anonymous,omitempty"`
	Handshake bool      `json:"handshake,omitempty"`
	KeyHeader printed   `json:"keyHeader,omitempty"`
}

func (in *HTTPIngress) print() Document {
	spec := printedHTTPIngress{
		Listen: printed(in.Listen), TLSCert: printed(in.TLSCert), TLSKey: printed(in.TLSKey), Tokens: printed(in.Tokens), Origins: printEach(in.Origins),
		Wait: printDuration(in.Wait), KeepAnswers: printDuration(in.KeepAnswers), MaxBody: printMemory(in.MaxBodyBytes), MaxOpen: in.MaxOpen,
	}
	for _, f := range in.Functions {
		spec.Functions = append(spec.Functions, printedHTTPFunction{
			Function: printed(f.Function.String()), ValueType: printed(f.ValueType), Read: printEach(f.Read), Answer: f.Answer, Types: printEach(f.Types),
			Headers: printEach(f.Headers), Query: printEach(f.Query), Anonymous: f.Anonymous, Handshake: f.Handshake, KeyHeader: printed(f.KeyHeader),
		})
	}
	return Document{Kind: kindHTTPIngress, Spec: spec}
}

func printEach(texts []string) (list []printed) {
	for _, text := range texts {
		list = append(list, printed(text))
	}
	return list
}
