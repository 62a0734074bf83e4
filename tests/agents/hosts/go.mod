module host

go 1.22

// The last version that fails on a comment with a blank line behind it.
require github.com/openai/openai-go/v3 v3.40.0

require (
	github.com/tidwall/gjson v1.18.0 // indirect
	github.com/tidwall/match v1.1.1 // indirect
	github.com/tidwall/pretty v1.2.1 // indirect
	github.com/tidwall/sjson v1.2.5 // indirect
)
