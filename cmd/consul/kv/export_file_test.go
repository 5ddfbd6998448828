package kv

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestImportChecksFirst(t *testing.T) {
	seen := keeper(t)
	for second, want := range map[string]string{
		`{"key": "b", "val": "eA=="}`:  `DATA:3: key "b": unknown field "val"`,
		`{"value": "x y", "key": "b"}`: `DATA:3: key "b": the value is not base64`,
		`{"key": "b", "value": 5}`:     `DATA:3: key "b": "key" must be a string`,
		`{"key": "b", "flags": -1}`:    `DATA:3: key "b": "key" must be a string`,
		`{"value": "eA=="}`:            `DATA:3: key "": the entry has no "key"`,
		`"b"`:                          `DATA:3: key "": the entry is not an object`,
		"{\"key\": \"b\xfcro\"}":       `DATA:3:11: the file is not UTF-8`,
		`{“key”: "b"}`:                 `DATA:3:2: invalid character: a curly quote`,
	} {
		text := "[\n{\"key\": \"a\", \"value\": \"eA==\"},\n" + second + "\n]"
		tt := commandtest.Case{
			Args: words("kv import -"), Stdin: text, Code: 1, Errs: "Cannot unmarshal data: " + want, ErrsPrefix: true, NotAsked: true,
		}
		tt.Check(t, Commands(), seen)
	}
}

func TestImportAccepts(t *testing.T) {
	seen := keeper(t)
	const plain = `[{"key": "a", "value": "eA=="}]`
	for text, warning := range map[string]string{
		"\ufeff" + plain: "",
		"\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00":                  "",
		`[{"LockIndex": 0, "Key": "a", "Value": "eA==", "CreateIndex": 4, "ModifyIndex": 4}]`: "",
		`[{"key": "a", "value": "eA==", "flag": 4}]`:                                          "Warning: DATA:1: key \"a\": the field \"flag\" has no effect\n",
	} {
		tt := commandtest.Case{Args: words("kv import -"), Stdin: text, Out: "Imported: a\n", Errs: warning, Asked: "PUT /v1/kv/a x"}
		tt.Check(t, Commands(), seen)
	}
}
