package acl_test

import (
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"consul.internal/httpapi/edge"
	"consul.internal/test/aclmatrix"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// httpRow is a line of testdata/matrix/http.txt.
type httpRow struct {
	line               int
	method, path, body string
	takes              aclmatrix.Alternatives
	passes             []int // statuses with the permissions
	text               string
	stream, once, last bool
	otherwise          string
	without            []int // statuses without them; nil means those in passes
	source             string
	root               string // answer for the management token
}

func (r *httpRow) name() string { return strings.TrimSpace(r.method + " " + r.path + " " + r.body) }

// hides reports whether a missing permission removes something from the answer instead
// of refusing the request.
func (r *httpRow) hides() bool { return r.otherwise == "hidden" || r.otherwise == "masked" }

// profiles reports whether the request starts the runtime's profiler or tracer.
func (r *httpRow) profiles() bool {
	return strings.HasPrefix(r.path, "/debug/pprof/profile") || strings.HasPrefix(r.path, "/debug/pprof/trace")
}

func readHTTPMatrix(t *testing.T) (rows []*httpRow) {
	t.Helper()
	lines, err := aclmatrix.Read("testdata/matrix/http.txt", 5)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range lines {
		request, passes, otherwise := l.Cells[0], l.Cells[2], l.Cells[3]
		r := &httpRow{line: l.Number, source: l.Cells[4]}
		r.method, request, _ = strings.Cut(request, " ")
		r.path, r.body, _ = strings.Cut(request, " ")
		if r.takes, err = aclmatrix.ParseAlternatives(l.Cells[1]); err != nil {
			t.Fatalf("line %d: %v", r.line, err)
		}
		codes, text, _ := strings.Cut(passes, " ")
		r.passes = statuses(t, codes)
		switch text {
		case "stream":
			r.stream = true
		case "once":
			r.once = true
		case "last":
			r.last = true
		default:
			r.text = text
		}
		r.otherwise, codes, _ = strings.Cut(otherwise, " ")
		r.without = statuses(t, codes)
		if !slices.Contains([]string{"refused", "hidden", "masked", "asked", "-"}, r.otherwise) ||
			(len(r.takes) == 0) != (r.otherwise == "-") || (r.hides() && r.text == "") {
			t.Fatalf("line %d: %q", r.line, otherwise)
		}
		rows = append(rows, r)
	}
	return rows
}

// statuses parses a list such as "200,404".
func statuses(t *testing.T, text string) (all []int) {
	t.Helper()
	if text == "" {
		return nil
	}
	for one := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(one)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, n)
	}
	return all
}

// checkRoutes checks that every method of every route has a row, and that every row has
// a route.
func (m *matrix) checkRoutes(rows []*httpRow) {
	m.t.Helper()
	routes := m.HTTP.Routes() // each call parses the templates of the web UI
	mux, without := http.NewServeMux(), map[string]map[string]bool{}
	for _, rt := range routes {
		pattern := rt.Path
		if strings.HasSuffix(pattern, "/") {
			pattern += "{item...}"
		}
		without[pattern] = map[string]bool{}
		for _, method := range rt.Methods {
			without[pattern][method] = true
		}
		mux.HandleFunc(pattern, func(http.ResponseWriter, *http.Request) {})
	}
	for _, r := range rows {
		req, err := http.NewRequestWithContext(m.t.Context(), r.method, "http://agent"+m.fill(r.path), nil)
		if err != nil {
			m.t.Fatalf("line %d: %v", r.line, err)
		}
		_, pattern := mux.Handler(req)
		if without[pattern] == nil || !slices.ContainsFunc(routes, func(rt edge.Route) bool {
			return strings.TrimSuffix(pattern, "{item...}") == rt.Path && slices.Contains(rt.Methods, r.method)
		}) {
			m.t.Errorf("line %d: no route for %s %s", r.line, r.method, r.path)
			continue
		}
		delete(without[pattern], r.method)
	}
	for pattern, methods := range without {
		for method := range methods {
			m.t.Errorf("%s %s has no row in testdata/matrix/http.txt: add one, with the permissions that it needs and their source", method, pattern)
		}
	}
}

// fill replaces placeholders such as {policy} with the values of the test data.
func (m *matrix) fill(text string) string {
	if !strings.Contains(text, "{") {
		return text
	}
	for name, thing := range m.things {
		text = strings.ReplaceAll(text, "{"+name+"}", thing)
	}
	return strings.ReplaceAll(text, "{n}", "made-"+strconv.FormatUint(m.made.Add(1), 10))
}

// answer is the response to a request.
type answer struct {
	status int
	header http.Header
	body   string
}

// refused reports whether the request was refused because of a missing permission.
func (a *answer) refused() bool {
	return a.status == http.StatusForbidden && a.lacks()
}

func (a *answer) lacks() bool { return strings.Contains(a.body, "lacks permission") }

// newHTTPClient returns a client that follows no redirects and reuses connections.
func (m *matrix) newHTTPClient() *http.Client {
	tr := &http.Transport{DialContext: m.Transport.DialContext, MaxIdleConnsPerHost: matrixParallel}
	m.t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// request sends the request of a row with the token of a bearer. The query is appended
// to the path.
func (m *matrix) request(c *http.Client, r *httpRow, b *bearer, query string) (*answer, error) {
	path := m.fill(r.path)
	if query != "" {
		sep := "?"
		if strings.Contains(path, "?") {
			sep = "&"
		}
		path += sep + query
	}
	req, err := http.NewRequestWithContext(m.t.Context(), r.method, m.url+path, strings.NewReader(m.fill(r.body)))
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(r.path, "/ui/") {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if b.secret != "" {
		req.Header.Set("X-Consul-Token", b.secret)
	}
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	a := &answer{status: resp.StatusCode, header: resp.Header}
	if r.stream && resp.StatusCode == http.StatusOK {
		return a, nil
	}
	body, err := io.ReadAll(resp.Body)
	a.body = string(body)
	return a, err
}

// judge describes what is wrong with an answer, or returns "".
func (r *httpRow) judge(b *bearer, a *answer, text string) string {
	holds := strings.Contains(a.body, text)
	if b.suffices(r.takes) {
		switch {
		case !slices.Contains(r.passes, a.status), a.lacks():
			return "does not pass"
		case !holds:
			return "does not see " + text
		}
		return ""
	}
	wanted := r.without
	if wanted == nil {
		wanted = r.passes
	}
	switch {
	case r.otherwise == "refused" && !a.refused():
		return "is not refused"
	case r.otherwise == "asked" && (a.status != http.StatusConflict || !a.lacks()):
		return "gets no refusal in the answer"
	case r.hides() && holds:
		return "sees " + text
	case r.hides() && !slices.Contains(wanted, a.status) && !(r.otherwise == "masked" && a.refused()):
		return "gets another status"
	}
	return ""
}

// judgeHeader describes what is wrong with the header for filtered results, or returns
// "". The header must be set exactly if something was removed from the answer and the
// request had a token.
func (r *httpRow) judgeHeader(b *bearer, a *answer) string {
	const header = "X-Consul-Results-Filtered-By-Acls"
	if want := r.otherwise == "hidden" && a.body != r.root && b.secret != ""; want != (a.header.Get(header) == "true") &&
		r.otherwise == "hidden" {
		return "gets a wrong header for filtered results: " + strconv.FormatBool(!want)
	}
	return ""
}

// matrixParallel is the number of read requests at the same time.
const matrixParallel = 8

// TestHTTPMatrix sends every request with each single permission, with all that a row
// lists together, with all permissions and with none. Exactly those that the table
// allows must succeed.
func TestHTTPMatrix(t *testing.T) {
	harness.Heavy(t)
	lab.Bubble(t, func(t *testing.T) {
		rows, m := readHTTPMatrix(t), newMatrix(t)
		m.checkRoutes(rows)
		rows = slices.DeleteFunc(rows, (*httpRow).profiles)
		bearers := m.bearers(waysOf(rows))
		c := m.newHTTPClient()
		order := func(r *httpRow) int { // rows that hide something come first, before other requests change the data
			switch {
			case r.last:
				return 3
			case r.method != http.MethodGet:
				return 2
			case r.hides():
				return 0
			}
			return 1
		}
		slices.SortStableFunc(rows, func(a, b *httpRow) int { return order(a) - order(b) })
		asked := 0
		for _, r := range rows {
			asked += m.ask(t, c, r, bearers)
		}
		t.Logf("%d requests with %d tokens", asked, len(bearers))
	})
}

// TestProfilerMatrix is TestHTTPMatrix for the profiler and the tracer. It runs in real time, because fake time stands still
// while they wait for the runtime.
func TestProfilerMatrix(t *testing.T) {
	harness.Heavy(t)
	n := lab.LaunchWithACLs(t, harness.Loopback(t))
	m := &matrix{t: t, Agent: n.Agent, API: n.API, url: n.URL, things: map[string]string{}}
	rows := readHTTPMatrix(t)
	bearers, c := m.bearers(waysOf(rows)), m.newHTTPClient()
	for _, r := range rows {
		if r.profiles() {
			m.ask(t, c, r, bearers)
		}
	}
}

// waysOf returns the permissions that each row takes.
func waysOf(rows []*httpRow) (ways []aclmatrix.Alternatives) {
	for _, r := range rows {
		ways = append(ways, r.takes)
	}
	return ways
}

// ask sends the request of a row with the token of each bearer and returns the number
// of requests.
func (m *matrix) ask(t *testing.T, c *http.Client, r *httpRow, bearers []*bearer) int {
	var all []*bearer
	single := false // a bearer without all permissions was allowed
	for i, b := range bearers {
		may := b.suffices(r.takes)
		if testing.Short() && !b.all && (single || !may) && (i+len(r.name()))%4 != 0 {
			continue // the short form tries a quarter of the tokens, which differs between rows
		}
		if (r.once || r.last) && may && (b.all || single) {
			continue // one allowed request is enough
		}
		single = single || (may && !b.all)
		all = append(all, b)
	}
	if !single {
		t.Errorf("line %d: no token of the test has the permissions", r.line)
	}
	if r.last { // an allowed request ends the agent, so the refused ones come first
		slices.SortStableFunc(all, func(a, b *bearer) int { return btoi(a.suffices(r.takes)) - btoi(b.suffices(r.takes)) })
	}
	m.reset()
	text := m.fill(r.text)
	// Other changes to the data can spoil an answer, so this retries.
	for tries := 1; ; tries++ {
		var wrong []string
		if r.hides() {
			a, err := m.request(c, r, bearers[0], "")
			if err != nil {
				t.Fatal(err)
			}
			r.root = a.body
		}
		found := make([]string, len(all))
		look := func(i int) error {
			b := all[i]
			a, err := m.request(c, r, b, "")
			if err != nil {
				return err
			}
			for _, what := range []string{r.judge(b, a, text), r.judgeHeader(b, a)} {
				if what != "" {
					found[i] = b.name + " " + what + ": " + strconv.Itoa(a.status) + " " + a.body[:min(len(a.body), 300)]
				}
			}
			return nil
		}
		var g errgroup.Group
		g.SetLimit(matrixParallel)
		for i := range all {
			if r.method == http.MethodGet {
				g.Go(func() error { return look(i) })
				continue
			}
			m.reset()
			if err := look(i); err != nil {
				t.Fatal(err)
			}
		}
		if err := g.Wait(); err != nil {
			t.Fatal(err)
		}
		for _, what := range found {
			if what != "" {
				wrong = append(wrong, what)
			}
		}
		if len(wrong) == 0 {
			return tries * len(all)
		}
		if tries < 3 && r.hides() {
			continue
		}
		for _, what := range wrong[:min(len(wrong), 5)] {
			t.Errorf("line %d: %s", r.line, what)
		}
		if len(wrong) > 5 {
			t.Errorf("line %d: and %d more", r.line, len(wrong)-5)
		}
		return tries * len(all)
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
