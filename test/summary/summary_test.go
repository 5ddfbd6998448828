package main

import (
	"io"
	"strings"
	"testing"
)

func TestSummarize(t *testing.T) {
	const events = `
{"Action":"output","Package":"a","Test":"TestGood","Output":"=== RUN   TestGood\n"}
{"Action":"output","Package":"a","Test":"TestGood","Output":"    a_test.go:3: noise\n"}
{"Action":"pass","Package":"a","Test":"TestGood"}
{"Action":"output","Package":"a","Test":"TestRoot","Output":"    a_test.go:9: cannot run: needs root\n"}
{"Action":"output","Package":"a","Test":"TestRoot","Output":"--- SKIP: TestRoot (0.00s)\n"}
{"Action":"skip","Package":"a","Test":"TestRoot"}
{"Action":"output","Package":"a","Output":"PASS\n"}
{"Action":"output","Package":"a","Output":"ok  \ta\t0.1s\n"}
{"Action":"pass","Package":"a"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"    logger.go:146: started\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"    b_test.go:5: got 1, want 2\n"}
{"Action":"fail","Package":"b","Test":"TestBad"}
{"Action":"output","Package":"b","Output":"FAIL\tb\t0.2s\n"}
{"Action":"fail","Package":"b"}
{"Action":"output","Package":"c","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"output","Package":"c","Output":"FAIL\tc\t60s\n"}
{"Action":"fail","Package":"c"}
{"Action":"build-output","ImportPath":"d","Output":"d.go:1: undefined: x\n"}
{"Action":"output","Package":"e","Output":"?   \te\t[no test files]\n"}
{"Action":"skip","Package":"e"}
`
	const want = "ok  \ta\t0.1s\n" +
		"    logger.go:146: started\n    b_test.go:5: got 1, want 2\nFAIL\tb\t0.2s\n" +
		"--- UNFINISHED: TestHangs\npanic: test timed out\nFAIL\tc\t60s\n" +
		"d.go:1: undefined: x\n" +
		"skipped: a TestRoot: cannot run: needs root\n" +
		"failed: b TestBad\n    b_test.go:5: got 1, want 2\nfailed: c\n" +
		"1 passed, 2 failed, 1 skipped\n"
	var got strings.Builder
	if err := summarize(strings.NewReader(events), &got, io.Discard); err != nil || got.String() != want {
		t.Errorf("%v, got:\n%s\nwant:\n%s", err, &got, want)
	}
}

func TestLongTestsAreListed(t *testing.T) {
	const events = `
{"Action":"attr","Package":"a","Test":"TestYear","Key":"long","Value":"true"}
{"Action":"attr","Package":"a","Test":"TestOther","Key":"issue","Value":"1"}
{"Action":"attr","Package":"b","Test":"TestScripts/v1.2","Key":"long","Value":"true"}
`
	const want = "a ^TestYear$\nb ^TestScripts$/^v1\\.2$\n"
	var got strings.Builder
	if err := summarize(strings.NewReader(events), io.Discard, &got); err != nil || got.String() != want {
		t.Errorf("%v, got:\n%s\nwant:\n%s", err, &got, want)
	}
}

func TestRunReportsFailure(t *testing.T) {
	for command, fails := range map[string]bool{"true": false, "false": true, "echo no JSON": true} {
		if err := run(strings.Fields(command), ""); (err != nil) != fails {
			t.Errorf("run(%s) = %v, want an error: %t", command, err, fails)
		}
	}
}
