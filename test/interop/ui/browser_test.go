package ui

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// browser is a Chromium window that the test controls over WebDriver.
type browser struct {
	t         *testing.T
	session   string // URL of the session
	page      string // last opened URL, for messages
	tolerated string // part of console messages that the test expects; optional
}

// elementKey is the JSON key of element references in WebDriver.
const elementKey = "element-6066-11e4-a52e-4f735466cecf"

// newBrowser starts a driver and a window. At its end the test fails if the browser's
// console has messages.
func newBrowser(t *testing.T, dark bool, width, height int, flags ...string) *browser {
	t.Helper()
	port := harness.Port(t)
	harness.Serve(t, exec.Command("chromedriver", "--port="+port))
	base := "http://127.0.0.1:" + port
	harness.Within(t, patience, "chromedriver", func() error {
		r, err := http.Get(base + "/status")
		if err == nil {
			_ = r.Body.Close()
		}
		return err
	})
	b := &browser{t: t}
	args := []string{
		"--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--hide-scrollbars", "--user-data-dir=" + t.TempDir(),
		fmt.Sprintf("--window-size=%d,%d", width, height),
	}
	if dark {
		args = append(args, "--force-dark-mode", "--blink-settings=preferredColorScheme=0")
	}
	options := map[string]any{"args": append(args, flags...)}
	if width < 500 { // a window cannot be this narrow, but an emulated phone can
		options["mobileEmulation"] = map[string]any{"deviceMetrics": map[string]any{"width": width, "height": height, "pixelRatio": 2.0}}
	}
	var made struct {
		SessionID string `json:"sessionId"`
	}
	b.session = base
	b.call(http.MethodPost, "/session", map[string]any{"capabilities": map[string]any{"alwaysMatch": map[string]any{
		"browserName": "chrome", "goog:chromeOptions": options, "goog:loggingPrefs": map[string]string{"browser": "ALL"},
	}}}, &made)
	b.session = base + "/session/" + made.SessionID
	t.Cleanup(func() {
		b.noComplaints()
		b.call(http.MethodDelete, "", nil, nil)
	})
	return b
}

func (b *browser) try(method, path string, in, out any) error {
	var body io.Reader
	if method == http.MethodPost {
		if in == nil {
			in = struct{}{}
		}
		text, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(text)
	}
	r, err := http.NewRequest(method, b.session+path, body)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	var envelope struct{ Value json.RawMessage }
	if err := json.NewDecoder(answer.Body).Decode(&envelope); err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, path, envelope.Value)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(envelope.Value, out)
}

func (b *browser) call(method, path string, in, out any) {
	b.t.Helper()
	if err := b.try(method, path, in, out); err != nil {
		b.t.Fatalf("at %s: %v", b.page, err)
	}
}

// noComplaints fails the test for each message on the console. Script errors and
// violations of the content security policy are logged there.
func (b *browser) noComplaints() {
	b.t.Helper()
	var lines []struct{ Level, Message string }
	b.call(http.MethodPost, "/se/log", map[string]string{"type": "browser"}, &lines)
	for _, l := range lines {
		// Refusals that the test expects are logged, too.
		if strings.Contains(l.Message, "the server responded with a status of 40") && strings.Contains(l.Message, "/ui/") {
			continue
		}
		// chrome:// is the start page of the browser.
		if strings.HasPrefix(l.Message, "chrome://") || (b.tolerated != "" && strings.Contains(l.Message, b.tolerated)) {
			continue
		}
		b.t.Errorf("console message at %s: %s %s", b.page, l.Level, l.Message)
	}
}

func (b *browser) open(url string) {
	b.t.Helper()
	b.page = url
	b.call(http.MethodPost, "/url", map[string]string{"url": url}, nil)
}

func (b *browser) url() string {
	b.t.Helper()
	var s string
	b.call(http.MethodGet, "/url", nil, &s)
	return s
}

// run runs a script in the page and stores its result in out.
func (b *browser) run(script string, out any, args ...any) {
	b.t.Helper()
	if args == nil {
		args = []any{}
	}
	b.call(http.MethodPost, "/execute/sync", map[string]any{"script": script, "args": args}, out)
}

// find waits for an element and returns its reference.
func (b *browser) find(using, what string) string {
	b.t.Helper()
	var found map[string]string
	harness.Within(b.t, patience, what+" at "+b.page, func() error {
		return b.try(http.MethodPost, "/element", map[string]string{"using": using, "value": what}, &found)
	})
	return found[elementKey]
}

func (b *browser) click(using, what string) {
	b.t.Helper()
	harness.Within(b.t, patience, "a click on "+what+" at "+b.page, func() error {
		return b.try(http.MethodPost, "/element/"+b.find(using, what)+"/click", nil, nil)
	})
}

// follow clicks the link with the given text.
func (b *browser) follow(text string) {
	b.t.Helper()
	b.click("xpath", fmt.Sprintf("//a[normalize-space()=%q]", text))
}

// write replaces the content of a field.
func (b *browser) write(css, text string) {
	b.t.Helper()
	at := "/element/" + b.find("css selector", css)
	b.call(http.MethodPost, at+"/clear", nil, nil)
	b.call(http.MethodPost, at+"/value", map[string]string{"text": text}, nil)
}

// keys sends key presses to the focused element.
func (b *browser) keys(text string) {
	b.t.Helper()
	var actions []map[string]string
	for _, r := range text {
		actions = append(actions, map[string]string{"type": "keyDown", "value": string(r)}, map[string]string{"type": "keyUp", "value": string(r)})
	}
	b.call(http.MethodPost, "/actions", map[string]any{"actions": []any{map[string]any{"type": "key", "id": "k", "actions": actions}}}, nil)
}

// text returns the visible text of the page.
func (b *browser) text() string {
	var s string
	b.run("return document.body.innerText", &s)
	return s
}

// await waits until a script returns true.
func (b *browser) await(what, script string, args ...any) {
	b.t.Helper()
	harness.Within(b.t, patience, what+" at "+b.page, func() error {
		var ok bool
		b.run(script, &ok, args...)
		if !ok {
			return fmt.Errorf("the page reads:\n%s", b.text())
		}
		return nil
	})
}

// sees waits until the page contains a text.
func (b *browser) sees(text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%q", text), "return document.body.innerText.includes(arguments[0])", text)
}

// shoot saves a screenshot in build/ui.
func (b *browser) shoot(name string) {
	b.t.Helper()
	var text string
	b.call(http.MethodGet, "/screenshot", nil, &text)
	png, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		b.t.Fatal(err)
	}
	dir := filepath.Join("..", "..", "..", "build", "ui")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// patience is longer than a page takes on a busy machine.
const patience = 30 * time.Second
