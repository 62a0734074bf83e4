// What the example of openai-go in docs/serve/coding-agents.md expects. The suite appends that example to this file.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/openai/openai-go/v3"
)

var tools = []openai.ChatCompletionToolUnionParam{describe("read_file", "path"), describe("write_file", "path", "content")}

func describe(name string, parameters ...string) openai.ChatCompletionToolUnionParam {
	properties := map[string]any{}
	for _, parameter := range parameters {
		properties[parameter] = map[string]string{"type": "string"}
	}
	schema := openai.FunctionParameters{"type": "object", "properties": properties, "required": parameters}
	return openai.ChatCompletionFunctionTool(openai.FunctionDefinitionParam{Name: name, Parameters: schema})
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Text is added to the end of a file, so that a call that is run twice shows in it.
func execute(name, arguments string) string {
	var call struct{ Path, Content string }
	check(json.Unmarshal([]byte(arguments), &call))
	if name == "read_file" {
		text, err := os.ReadFile(call.Path)
		check(err)
		return string(text)
	}
	file, err := os.OpenFile(call.Path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	check(err)
	defer file.Close()
	_, err = file.WriteString(call.Content)
	check(err)
	return "written"
}

func main() {
	answer, err := run(context.Background(), os.Args[1])
	check(err)
	fmt.Println(answer)
}
