package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/logx"
	"consul.internal/internal/snapfile"
)

// sourceTokenEnv names the environment variable for the source's token. There is no equivalent
// flag, because other users can see a process's arguments.
const sourceTokenEnv = "CONSUL_SOURCE_TOKEN"

// migration is one run of consul migrate.
type migration struct {
	*command.Command
	tokenFile, datacenter, only string
	prefix                      string
	tls                         consulhttp.TLS
	timeout                     time.Duration
	dryRun, prune, verbose      bool

	copier   clustercopy.Migration
	kinds    []clustercopy.Kind
	from, to *clustercopy.Cluster
	stderr   sync.Mutex // serializes output from concurrent request callbacks
	waited   time.Time  // when a retry was last reported
}

func migrateCommand(a *command.App) *command.Command {
	c := a.New("consul migrate [options] SOURCE", "Copies the data of a running Consul to this cluster",
		`Copies ACLs with their secrets, config entries, prepared queries, external catalog
entries and keys from the agent at SOURCE to the cluster at -http-addr, and compares
both sides at the end. The source is unchanged. Repeat the command after an
interruption, or to copy what has changed. What has changed in this cluster since the
last copy is a conflict: it is named and left alone.

    $ consul migrate -source-token-file=old.token https://10.0.0.9:8501

With ACLs, each side needs a management token of its own.
Exit code 0: no difference remains; 1: an error; 2: some entries are conflicts, could
not be copied, or changed during the copy.`).WithClient(false)
	m := &migration{Command: c}
	c.Flags.BoolVar(&m.dryRun, "dry-run", false, "Show the plan, and write nothing.")
	c.Flags.StringVar(&m.only, "only", "", "Kinds to copy, separated by commas: "+strings.Join(kindNames(), ", ")+
		". Default: all, but no catalog while the source is followed.")
	c.Flags.StringVar(&m.prefix, "prefix", "", "Copy and prune only the keys that begin with this. Without -only, no other kind is copied.")
	c.Flags.BoolVar(&m.copier.Force, "force", false, "Resolve conflicts in favour of the source: replace, delete or create those entries.")
	c.Flags.BoolVar(&m.copier.Logins, "login-tokens", false, "Copy the tokens of logins too, as ordinary tokens.")
	c.Flags.BoolVar(&m.prune, "prune", false,
		"Delete the copies of entries that the source no longer has. Needs -only or -prefix.")
	c.Flags.BoolVar(&m.verbose, "verbose", false, "List every entry that is created or exists only here, instead of ten per kind.")
	c.Flags.DurationVar(&m.timeout, "timeout", defaultTimeout, "Timeout for each request. All keys are read in a single request.")
	c.Flags.StringVar(&m.tokenFile, "source-token-file", "",
		"File that holds the ACL token of the source. The token may also be in "+sourceTokenEnv+".")
	c.Flags.StringVar(&m.datacenter, "source-datacenter", "", "Datacenter to copy. Default: that of the agent at SOURCE.")
	c.Flags.StringVar(&m.tls.CAFile, "source-ca-file", "", "CA file for verifying the source's certificate.")
	c.Flags.StringVar(&m.tls.CertFile, "source-client-cert", "", "Client certificate file, if the source requires one.")
	c.Flags.StringVar(&m.tls.KeyFile, "source-client-key", "", "Private key file for -source-client-cert.")
	c.Flags.StringVar(&m.tls.ServerName, "source-tls-server-name", "", "Name expected in the source's certificate.")
	c.Narrowing("only", "prefix", "source-datacenter")
	c.NonEmpty("only", "prefix")
	c.Requires("prune", "only", "prefix")
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError("The address of one agent of the source must be specified, after all options.")
		}
		cfg := api.DefaultConfig()
		if _, err := c.OpenWith(cfg); err != nil {
			return err
		}
		m.to = m.cluster("destination", clientOf(cfg))
		logx.SurviveClosedOutput()
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		same, err := m.start(ctx, args[0])
		switch {
		case ctx.Err() != nil:
			return command.Failure("Interrupted. Repeat the command to copy the rest.")
		case err != nil:
			return command.Failure("Error copying the data to the new cluster: %s", err)
		case !same:
			return command.Exit(2)
		}
		return nil
	}
	return c
}

func kindNames() (names []string) {
	for _, k := range clustercopy.Kinds() {
		names = append(names, k.Name)
	}
	return names
}

func (m *migration) cluster(name string, client consulhttp.Client) *clustercopy.Cluster {
	client.MaxAnswer = clustercopy.MaxAnswer
	return &clustercopy.Cluster{Client: &client, Name: name, Timeout: m.timeout, KeyPrefix: m.prefix, Waiting: func(err error) {
		m.stderr.Lock()
		defer m.stderr.Unlock()
		if time.Since(m.waited) > 10*time.Second {
			m.waited = time.Now()
			m.Fail("Waiting for %s", err)
		}
	}}
}

// start checks the options and runs the migration.
func (m *migration) start(ctx context.Context, source string) (same bool, err error) {
	if m.timeout <= 0 {
		return false, errors.New("-timeout must be positive, such as 5m")
	}
	m.kinds = clustercopy.Kinds()
	if m.only == "" && m.prefix != "" {
		m.only = "keys"
	}
	if m.only != "" {
		only := strings.Split(strings.ReplaceAll(m.only, " ", ""), ",")
		for _, name := range only {
			if !slices.Contains(kindNames(), name) {
				return false, fmt.Errorf("-only: there is no kind %q; the kinds are %s", name, strings.Join(kindNames(), ", "))
			}
		}
		if m.prefix != "" && !slices.Contains(only, "keys") {
			return false, errors.New("-prefix applies to keys only: add keys to -only")
		}
		m.kinds = slices.DeleteFunc(m.kinds, func(k clustercopy.Kind) bool { return !slices.Contains(only, k.Name) })
	}
	if err := snapfile.Recognize(source); err != nil {
		return false, err
	}
	url, err := consulhttp.ParseAddress(source)
	if err != nil {
		return false, err
	}
	token := os.Getenv(sourceTokenEnv)
	if m.tokenFile != "" {
		if token, err = hclconf.ReadToken(m.tokenFile); err != nil {
			return false, fmt.Errorf("could not read -source-token-file: %w", err)
		}
		if len(strings.Fields(token)) != 1 {
			return false, fmt.Errorf("%s must hold the token's secret and nothing else, in UTF-8", m.tokenFile)
		}
	}
	transport, err := m.tls.Transport(nil)
	if err != nil {
		return false, err
	}
	defer transport.CloseIdleConnections()
	m.from = m.cluster("source", consulhttp.Client{
		URL: url, Token: strings.TrimSpace(token), Datacenter: m.datacenter, Transport: transport,
	})
	m.copier.From, m.copier.To, m.copier.Prune, m.copier.Catalog = m.from, m.to, m.prune, m.only != ""
	if err := m.copier.Prepare(ctx); err != nil {
		return false, err
	}
	return m.run(ctx)
}

func (m *migration) run(ctx context.Context) (same bool, err error) {
	plans, failures, err := m.compare(ctx)
	if err != nil {
		return false, err
	}
	m.printPlan(plans)
	if m.dryRun {
		blocked := m.printChanges(plans, failures, clustercopy.Blocked, clustercopy.Conflict)
		m.Say("Dry run: nothing was written.")
		return blocked == 0, nil
	}
	work := []clustercopy.Action{clustercopy.Create, clustercopy.Update, clustercopy.Remove}
	if m.prune {
		work = append(work, clustercopy.Extra)
	}
	m.printIntent(plans)
	written, refused := false, map[[2]string]error{}
	for _, p := range plans {
		if total := p.Count(work...); total > 0 {
			written = true
			bar := &bar{w: m.Err, mu: &m.stderr, name: p.Kind.Name, total: total}
			err := p.Apply(ctx, m.to, m.prune, bar.set)
			bar.end()
			if err = cmp.Or(err, m.copier.Record(ctx, p)); err != nil {
				return false, fmt.Errorf("%w; repeat the command to copy the rest", err)
			}
		}
		for _, c := range p.Changes {
			if c.Err != nil {
				refused[[2]string{p.Kind.Name, c.Name}] = c.Err
			}
		}
		m.printRemoved(p)
	}
	if written {
		if plans, failures, err = m.compare(ctx); err != nil {
			return false, fmt.Errorf("could not compare the clusters after the copy: %w", err)
		}
	}
	for _, p := range plans {
		if err := m.copier.Record(ctx, p); err != nil {
			return false, err
		}
		for _, c := range p.Changes {
			if err := refused[[2]string{p.Kind.Name, c.Name}]; err != nil && c.Action != clustercopy.Skip {
				c.Action, c.Detail = clustercopy.Blocked, err.Error()
			}
		}
	}
	differences := m.printChanges(plans, failures, append(work, clustercopy.Blocked, clustercopy.Conflict)...)
	m.printResult(plans, differences)
	return differences == 0, nil
}

// compare returns a plan for each selected kind. failures describes the kinds that could not be
// read completely.
func (m *migration) compare(ctx context.Context) (plans []*clustercopy.Plan, failures []string, err error) {
	for _, k := range m.kinds {
		p, err := m.copier.Compare(ctx, k)
		switch {
		case clustercopy.Fatal(err):
			return nil, nil, fmt.Errorf("could not read the %s: %w", k.Name, err)
		case err != nil:
			failures = append(failures, fmt.Sprintf("%s: %v", k.Name, err))
			continue
		case p.Partial && m.prune:
			failures = append(failures, k.Name+": nothing is pruned, because the source's token may not read all of them: "+
				"use a management token without other policies")
		case p.Partial:
			failures = append(failures, k.Name+": the source's token may not read all of them: use a management token")
		}
		plans = append(plans, p)
	}
	var only []clustercopy.Kind
	if m.only != "" {
		only = m.kinds
	}
	leftOut, err := m.copier.LeftOut(ctx, only)
	plans = append(plans, leftOut...)
	for _, p := range plans {
		for _, text := range p.Failures {
			failures = append(failures, p.Kind.Name+": "+text)
		}
	}
	return plans, failures, err
}
