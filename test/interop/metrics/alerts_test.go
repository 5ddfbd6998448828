package metrics

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// steps is the length of each series.
const steps = 130

// sample is a series in promtool's notation.
type sample struct {
	Series string `json:"series"`
	Values string `json:"values"`
}

// TestEveryAlertFiresAndRests evaluates the rules over testdata/cases.txt, once with all firing cases and once with all quiet ones.
func TestEveryAlertFiresAndRests(t *testing.T) {
	harness.Need(t, "promtool")
	byStep := map[int][]string{}
	for _, rule := range strings.Split(string(harness.Good(os.ReadFile(rules))(t)), "- alert: ")[1:] {
		minutes := 1
		if strings.Contains(rule, "for: 1d") {
			minutes = 15
		}
		byStep[minutes] = append(byStep[minutes], strings.Fields(rule)[0])
	}
	for minutes, alerts := range byStep {
		evaluate(t, alerts, minutes)
	}
}

// evaluate tests alerts whose series have a value every so many minutes.
func evaluate(t *testing.T, alerts []string, minutes int) {
	type result struct {
		Labels string `json:"labels"`
		Value  int    `json:"value"`
	}
	type question struct {
		Expr string   `json:"expr"`
		At   string   `json:"eval_time"`
		Want []result `json:"exp_samples"`
	}
	type group struct {
		Name      string     `json:"name"`
		Interval  string     `json:"interval"`
		Series    []sample   `json:"input_series"`
		Questions []question `json:"promql_expr_test"`
	}
	cases := readCases(t)
	var file struct {
		Rules []string `json:"rule_files"`
		Step  string   `json:"evaluation_interval"`
		Tests []group  `json:"tests"`
	}
	file.Rules, file.Step = []string{harness.Good(filepath.Abs(rules))(t)}, fmt.Sprint(minutes, "m")
	for fires, verdict := range []string{"quiet", "fires"} {
		g := group{Name: verdict, Interval: file.Step}
		for _, alert := range alerts {
			series := cases[alert+" "+verdict]
			if len(series) == 0 {
				t.Errorf("testdata/cases.txt has no case %q for %s", verdict, alert)
			}
			expr := fmt.Sprintf(`(count(max_over_time(ALERTS{alertname=%q,job=~"%[1]s|",alertstate="firing"}[2d])) > bool 0) or vector(0)`, alert)
			g.Series, g.Questions = append(g.Series, series...), append(g.Questions, question{expr, fmt.Sprint(steps*minutes, "m"), []result{{"{}", fires}}})
		}
		file.Tests = append(file.Tests, g)
	}
	path := harness.Write(t, filepath.Join(t.TempDir(), "test.yml"), string(harness.Good(json.Marshal(file))(t))) // JSON is YAML
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules failed: %v\n%s", err, out)
	}
}

// readCases returns the series by alert and verdict.
func readCases(t *testing.T) map[string][]sample {
	cases, alert := map[string][]sample{}, ""
	for line := range strings.Lines(string(harness.Good(os.ReadFile(filepath.Join("testdata", "cases.txt")))(t))) {
		if line = strings.TrimRight(line, "\n"); line == "" || line[0] == '#' {
			continue
		}
		if line[0] != ' ' {
			alert = line
			continue
		}
		columns := strings.Split(line, "|")
		if len(columns) != 3 {
			t.Fatalf("the line %q needs three columns", line)
		}
		name, labels, _ := strings.Cut(strings.TrimSuffix(strings.TrimSpace(columns[0]), "}"), "{")
		for i, verdict := range []string{"fires", "quiet"} {
			values := strings.TrimSpace(columns[1+i])
			for _, instance := range []string{"10.0.0.1:8501", "10.1.0.1:8501"} {
				series := fmt.Sprintf("%s{job=%q,instance=%q,%s}", name, alert, instance, labels)
				cases[alert+" "+verdict] = append(cases[alert+" "+verdict], sample{series, fmt.Sprint(values, "x", steps)})
			}
		}
	}
	return cases
}
