module host

go 1.27

// The last version that fails on a comment with a blank line behind it.
require github.com/openai/openai-go/v3 v3.40.0

require (
	github.com/tidwall/gjson v1.22.4 // indirect
	github.com/tidwall/match v1.2.3 // indirect
	github.com/tidwall/pretty v1.4.0 // indirect
	github.com/tidwall/sjson v1.2.14 // indirect
)
