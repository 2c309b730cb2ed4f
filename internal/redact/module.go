package redact

// Only package module knows which values came from placeholders, and whatever it exports is promised to users. So it sets these functions
// when the program starts.
var (
	// HideURLOf takes the secrets in the URL of a *module.Endpoint out of an error page: servers and gateways repeat the URL that they refuse.
	HideURLOf func(endpoint any, text string) string

	// WithPlaceholders puts all placeholders of a *module.Module in the place of their values, unless a value is too short to be recognized.
	// Workers with the same files and different environments get the same text from their printed modules.
	WithPlaceholders func(module any, text string) string
)
