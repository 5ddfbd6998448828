package conformance

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
)

var (
	all     = flag.Bool("all", false, "also run the files that belong wholly to later issues")
	only    = flag.String("only", "", "run only the files whose suite/name matches this regular expression")
	waiting = flag.Bool("waiting", false, "print the differences of the cases that belong to later issues")
	jobs    = flag.Int("jobs", 6, "how many fixtures run at once")
)

// runLimit is the time limit of the whole run. It is shorter than that of go test,
// which would end the process without stopping the agents.
const runLimit = 8 * time.Minute

// TestRecordedBehaviour runs the recorded cases against real agents. It fails for each
// case that differs from its recording and belongs to an issue that is built. Cases of
// later issues are only counted.
func TestRecordedBehaviour(t *testing.T) {
	harness.Long(t, "the recorded cases")
	bin := harness.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), runLimit)
	defer cancel()
	temp := t.TempDir()
	dev, err := LoadDeviations("testdata/deviations.json")
	if err != nil {
		t.Fatal(err)
	}
	r := &Runner{Bin: bin, Temp: temp, Addresses: new(Addresses), Deviations: dev, Report: new(Report)}
	work, err := plan(r)
	if err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	var wg sync.WaitGroup
	queue := make(chan func(context.Context))
	for range *jobs {
		wg.Go(func() {
			for run := range queue {
				run(ctx)
			}
		})
	}
	for _, run := range work {
		queue <- run
	}
	close(queue)
	wg.Wait()
	if err := context.Cause(ctx); err != nil {
		t.Errorf("the run did not end in time: %v", err)
	}
	for _, f := range r.Report.Failures() {
		t.Errorf("%s %s (issue %s)\n      %s", f.Suite, f.Name, f.Owner, f.Detail)
	}
	if *waiting {
		fmt.Fprint(os.Stdout, r.Report.Waiting())
	}
	fmt.Fprintf(os.Stdout, "recorded behaviour, built up to issue %s, %d files in %v%s", built, len(work), time.Since(start).Round(time.Millisecond), r.Report)
}

// plan returns the files to run, each as a function. It reports the cases of files that
// belong to later issues as NotYet without running them.
func plan(r *Runner) ([]func(context.Context), error) {
	pick, err := regexp.Compile(*only)
	if err != nil {
		return nil, err
	}
	var work []func(context.Context)
	for _, kind := range []string{"cli", "http"} { // the command line files take longest, so they start first
		scripts, err := LoadScripts("testdata/" + kind)
		if err != nil {
			return nil, err
		}
		for _, s := range scripts {
			run := *all
			for i := range s.Steps {
				run = run || near(StepOwner(s, &s.Steps[i]))
			}
			if !pick.MatchString(kind + "/" + s.Name) {
				continue
			}
			if !run {
				r.skipScript(s)
				continue
			}
			work = append(work, func(ctx context.Context) { r.RunScript(ctx, s) })
		}
	}
	files, err := LoadDNS("testdata/dns")
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if !pick.MatchString("dns/" + f.Name) {
			continue
		}
		run := *all
		for _, p := range f.Phases {
			for i := range p.Cases {
				run = run || near(DNSOwner(f, &p.Cases[i]))
			}
		}
		if !run && !singleDatacenter(f) {
			r.skipDNS(f)
			continue
		}
		work = append(work, func(ctx context.Context) { r.RunDNS(ctx, f) })
	}
	return work, nil
}

// singleDatacenter reports whether a file needs only one agent, no ACLs and no
// recursor. Such files run even if they belong to later issues, so that cases which
// pass early are counted.
func singleDatacenter(f *DNSFile) bool {
	return len(f.Fixture.Agents) == 1 && f.Area != "acl" && f.Area != "prepared-query" && len(f.Fixture.Recursors) == 0
}

func (r *Runner) skipScript(s *Script) {
	for i := range s.Steps {
		st := &s.Steps[i]
		if st.Expect == nil || st.Background != "" {
			continue
		}
		owner := StepOwner(s, st)
		r.Report.Add(Result{
			Suite: s.Kind, Area: s.Area, Name: fmt.Sprintf("%s/%d/%s", s.Name, i+1, st.Name), Owner: owner, Outcome: NotYet, Reason: "not run: issue " + owner,
		})
	}
}

func (r *Runner) skipDNS(f *DNSFile) {
	for _, p := range f.Phases {
		for i := range p.Cases {
			owner := DNSOwner(f, &p.Cases[i])
			r.Report.Add(Result{
				Suite: "dns", Area: f.Area, Name: f.Name + "/" + p.Cases[i].ID, Owner: owner, Outcome: NotYet, Reason: "not run: issue " + owner,
			})
		}
	}
}
