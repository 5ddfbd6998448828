package main

import (
	"errors"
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
	if err := summarize(strings.NewReader(events), &got, io.Discard, options{}); !errors.Is(err, errFailed) || got.String() != want {
		t.Errorf("%v, got:\n%s\nwant:\n%s", err, &got, want)
	}
}

const skippingEvents = `
{"Action":"attr","Package":"a","Test":"TestYear","Key":"target","Value":"test-long"}
{"Action":"output","Package":"a","Test":"TestYear","Output":"    a_test.go:9: a year\n"}
{"Action":"skip","Package":"a","Test":"TestYear"}
{"Action":"attr","Package":"a","Test":"TestOther","Key":"issue","Value":"1"}
{"Action":"skip","Package":"a","Test":"TestOther"}
{"Action":"attr","Package":"a","Test":"TestRoot","Key":"unavailable","Value":"true"}
{"Action":"output","Package":"a","Test":"TestRoot","Output":"    a_test.go:19: needs root\n"}
{"Action":"skip","Package":"a","Test":"TestRoot"}
{"Action":"attr","Package":"b","Test":"TestScripts/v1.2","Key":"target","Value":"test-long"}
{"Action":"skip","Package":"b","Test":"TestScripts/v1.2"}
{"Action":"attr","Package":"c","Test":"TestLeader","Key":"target","Value":"test-cluster"}
{"Action":"skip","Package":"c","Test":"TestLeader"}
`

func TestLaterTestsAreListed(t *testing.T) {
	const want = "a ^TestYear$\na ^TestRoot$\nb ^TestScripts$/^v1\\.2$\n"
	var got strings.Builder
	if err := summarize(strings.NewReader(skippingEvents), io.Discard, &got, options{}); err != nil || got.String() != want {
		t.Errorf("%v, got:\n%s\nwant:\n%s", err, &got, want)
	}
}

func TestSkippedTestsAreCountedByTarget(t *testing.T) {
	for o, want := range map[options]string{
		{rest: "make more runs the rest"}: `skipped: a TestOther: no reason given
skipped for lack of root, a program or a device: 1 (SKIPPED=1 names all skipped tests)
make more runs the rest
make test-cluster runs 1 of the skipped tests
make test-long runs 2 of the skipped tests
0 passed, 0 failed, 5 skipped
`,
		{nameSkipped: true}: `skipped: a TestOther: no reason given
skipped: a TestRoot: needs root
skipped: a TestYear: a year
skipped: b TestScripts/v1.2: no reason given
skipped: c TestLeader: no reason given
0 passed, 0 failed, 5 skipped
`,
	} {
		var got strings.Builder
		if err := summarize(strings.NewReader(skippingEvents), &got, io.Discard, o); err != nil || got.String() != want {
			t.Errorf("with %+v: %v, got:\n%s\nwant:\n%s", o, err, &got, want)
		}
	}
}

func TestRunReportsFailure(t *testing.T) {
	for command, fails := range map[string]bool{"true": false, "false": true, "echo no JSON": true} {
		if err := run(strings.Fields(command), options{}); (err != nil) != fails {
			t.Errorf("run(%s) = %v, want an error: %t", command, err, fails)
		}
	}
}
