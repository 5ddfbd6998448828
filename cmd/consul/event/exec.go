package event

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/client/remoteexec"
	"consul.internal/internal/sleep"
)

const (
	// defaultExecWait is the default of -wait, as in Consul.
	defaultExecWait = 2 * time.Second
	// defaultExecReplicate is the default of -wait-repl, as in Consul.
	defaultExecReplicate = 200 * time.Millisecond
	// execFailed is the exit code if the program failed on at least one node.
	execFailed = 2
	// cleanUp is the timeout for deleting the job's keys.
	cleanUp = 5 * time.Second
)

// execution is one run of the exec command.
type execution struct {
	*command.Command
	filter          *nodeFilter
	prefix          string
	wait, replicate time.Duration
	verbose         bool

	client  *api.Client
	session string
	seen    map[string]bool   // keys that were printed
	acked   map[string]bool   // nodes that have accepted the job
	exited  map[string]string // exit codes by node
}

func execCommand(a *command.App) *command.Command {
	c := a.New("consul exec [options] [-|command...]", "Runs a program on many nodes",
		`Runs a program on all nodes of a datacenter, or on those matching the given regular
expressions, and prints its output. With -, runs a script from standard input. Agents
run programs only if their configuration has disable_remote_exec = false. They learn
of the job by gossip, so a node may miss it.

    $ consul exec uptime
    $ consul exec -service=web -tag=canary systemctl reload nginx`).WithClient(true)
	x := &execution{Command: c, filter: nodeFilterFlags(c), seen: map[string]bool{}, acked: map[string]bool{}, exited: map[string]string{}}
	c.Flags.StringVar(&x.prefix, "prefix", remoteexec.DefaultPrefix, "Prefix of the keys that hold the job and its output.")
	c.Flags.DurationVar(&x.wait, "wait", defaultExecWait,
		"Exit after this long without output from any node, or twice as long while programs are still running.")
	c.Flags.DurationVar(&x.replicate, "wait-repl", defaultExecReplicate,
		"Time to let the job replicate to all servers before the agents are notified.")
	c.Flags.BoolVar(&x.verbose, "verbose", false, "Print the progress of the job.")
	shell := c.Flags.Bool("shell", true, "Run the program in a shell.")
	c.Verbatim = command.AllVerbatim
	c.Narrowing("node", "service", "tag", "datacenter")
	c.Do = func(args []string) error {
		job, err := x.job(args, *shell)
		if err != nil {
			return err
		}
		if job == nil {
			return c.UsageError("Must specify a command to execute")
		}
		if err := x.filter.check(); err != nil {
			return err
		}
		if x.client, err = c.Open(); err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return command.Exit(x.run(ctx, job))
	}
	return c
}

// job returns the job that the arguments describe, or nil if there is no command.
func (x *execution) job(args []string, shell bool) (*remoteexec.Job, error) {
	job := &remoteexec.Job{Wait: x.wait}
	switch {
	case len(args) == 0:
		return nil, nil
	case len(args) == 1 && args[0] == "-":
		text, err := io.ReadAll(x.In)
		if err != nil {
			return nil, fmt.Errorf("Failed to read the script from stdin: %w", err)
		}
		job.Script = text
		if len(text) == 0 {
			return nil, nil
		}
	case shell:
		if job.Command = strings.Join(args, " "); job.Command == "" {
			return nil, nil
		}
	default:
		job.Args = args
	}
	return job, nil
}

// run executes the job on the nodes and returns the exit code. It prints errors instead of returning them, because the deferred
// cleanup may be slow or fail too.
func (x *execution) run(ctx context.Context, job *remoteexec.Job) (code int) {
	if err := x.open(ctx); err != nil {
		x.Fail("Failed to create session for the job: %s", err)
		return 1
	}
	x.verbosef("Created remote execution session: %s", x.session)
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() {
		// RenewPeriodic also destroys the session. Nodes notice a lost session themselves.
		_ = x.client.Session().RenewPeriodic(remoteexec.SessionTTL.String(), x.session, x.Write(), renewing.Done())
	})
	defer func() {
		stop()
		wg.Wait()
		if err := x.remove(); err != nil {
			x.Fail("Failed to delete the job's keys from the KV store: %s", err)
			code = max(code, 1)
		}
	}()
	if err := x.publish(ctx, job); err != nil {
		x.Fail("%s", err)
		return 1
	}
	if err := x.printOutput(ctx); err != nil {
		x.Fail("Failed to read the job's results from the KV store: %s", err)
		return 1
	}
	x.Say("%d / %d node(s) completed / acknowledged", len(x.exited), len(x.acked))
	if len(x.acked) == 0 {
		x.Fail("No node has accepted the job. Nodes accept jobs only with disable_remote_exec = false in their configuration. " +
			"Also check -node, -service and -tag, or try a longer -wait.")
	}
	for _, exit := range x.exited {
		if exit != "0" {
			return execFailed
		}
	}
	return 0
}

// open creates the session that owns the job's keys.
func (x *execution) open(ctx context.Context) error {
	s := &api.SessionEntry{Name: "Remote Exec", Behavior: api.SessionBehaviorDelete, TTL: remoteexec.SessionTTL.String()}
	w := x.Write().WithContext(ctx)
	if w.Datacenter == "" {
		var err error
		x.session, _, err = x.client.Session().Create(s, w)
		return err
	}
	// The session must be bound to a node in the target datacenter, so pick one of its servers.
	servers, _, err := x.client.Health().Service("consul", "", true, x.Query().WithContext(ctx))
	if err != nil {
		return err
	}
	if len(servers) == 0 {
		return fmt.Errorf("no server of datacenter %s is healthy: check them with \"consul members -wan\"", w.Datacenter)
	}
	s.Node = servers[0].Node.Node
	x.session, _, err = x.client.Session().CreateNoChecks(s, w)
	return err
}

// publish writes the job to the key-value store and fires an event to notify the agents.
func (x *execution) publish(ctx context.Context, job *remoteexec.Job) error {
	text, err := json.Marshal(job)
	if err != nil {
		return err
	}
	pair := &api.KVPair{Key: remoteexec.JobKey(x.prefix, x.session), Value: text, Session: x.session}
	ok, _, err := x.client.KV().Acquire(pair, x.Write().WithContext(ctx))
	if err == nil && !ok {
		err = errors.New("the session of consul exec could not lock the key " + pair.Key)
	}
	if err != nil {
		return fmt.Errorf("Failed to write the job to the KV store: %w", err)
	}
	x.verbosef("Uploaded remote execution spec")
	sleep.For(ctx, x.replicate)
	payload, err := remoteexec.Notice(x.prefix, x.session)
	if err != nil {
		return err
	}
	id, _, err := x.client.Event().Fire(&api.UserEvent{
		Name: remoteexec.EventName, Payload: payload, NodeFilter: x.filter.node, ServiceFilter: x.filter.service, TagFilter: x.filter.tag,
	}, x.Write().WithContext(ctx))
	if err != nil {
		return fmt.Errorf("Failed to fire the event that starts the job: %w", err)
	}
	x.verbosef("Fired remote execution event: %s", id)
	return nil
}

// printOutput prints the nodes' output until they have been silent for the -wait duration, or twice
// that while any program is still running.
func (x *execution) printOutput(ctx context.Context) error {
	var index uint64
	for ctx.Err() == nil {
		quiet := x.wait
		if len(x.exited) < len(x.acked) {
			quiet *= 2
		}
		news, next, err := x.poll(ctx, index, quiet)
		if err != nil || (!news && ctx.Err() == nil) {
			return err
		}
		index = next
	}
	return nil
}

// poll waits for new output and prints it. It reports whether any arrived within the quiet
// period, and returns the index for the next call.
func (x *execution) poll(ctx context.Context, index uint64, quiet time.Duration) (bool, uint64, error) {
	until, cancel := context.WithTimeout(ctx, quiet)
	defer cancel()
	for {
		q := x.Query().WithContext(until)
		q.WaitIndex = index
		pairs, meta, err := x.client.KV().List(path.Join(x.prefix, x.session)+"/", q)
		if until.Err() != nil {
			return false, index, nil
		}
		if err != nil {
			return false, index, err
		}
		index = max(meta.LastIndex, 1)
		if printed := x.print(pairs); printed {
			return true, index, nil
		}
	}
}

// print prints any results not printed yet. Exit codes are held back until the end, because their
// keys sort before the output keys even though they are written later.
func (x *execution) print(pairs api.KVPairs) (printed bool) {
	var ends []remoteexec.News
	for _, p := range pairs {
		news, ok := remoteexec.Read(x.prefix, x.session, p)
		if !ok || x.seen[p.Key] {
			continue
		}
		x.seen[p.Key], printed = true, true
		switch {
		case news.Ack:
			x.acked[news.Node] = true
			x.verbosef("==> %s: acknowledged", news.Node)
		case news.Exit != "":
			ends = append(ends, news)
		default:
			for line := range strings.Lines(string(news.Output)) {
				x.Say("    %s: %s", news.Node, command.Lines(strings.TrimSuffix(line, "\n")))
			}
		}
	}
	for _, end := range ends {
		x.exited[end.Node] = end.Exit
		x.Say("==> %s: finished with exit code %s", end.Node, end.Exit)
	}
	return printed
}

// remove deletes the job's remaining keys. It is called after the session has been destroyed.
func (x *execution) remove() error {
	ctx, cancel := context.WithTimeout(context.Background(), cleanUp)
	defer cancel()
	_, err := x.client.KV().DeleteTree(path.Join(x.prefix, x.session)+"/", x.Write().WithContext(ctx))
	return err
}

func (x *execution) verbosef(format string, args ...any) {
	if x.verbose {
		x.Say(format, args...)
	}
}
