// Command consul-kubernetes syncs the services of a Kubernetes cluster to the catalog; see docs/guides/kubernetes.md. It is a separate
// module, so that the agent does not link client-go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"

	"go.uber.org/zap"

	"consul.internal/internal/logx"
)

func main() {
	logx.SurviveClosedOutput()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Getenv, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "consul-kubernetes:", err)
		os.Exit(1)
	}
}

// run syncs services until ctx is done. It returns an error only at startup, for an invalid configuration.
func run(ctx context.Context, args []string, getenv func(string) string, stderr io.Writer) error {
	cfg, err := parseConfig(args, getenv, stderr)
	if err != nil {
		return err
	}
	logger, err := logx.New(cfg.log, stderr)
	if err != nil {
		return err
	}
	defer logger.Close()
	access, err := loadAccess(cfg.kubeconfig, logger.Logger)
	if err != nil {
		return fmt.Errorf("cannot find the cluster: run in a pod, or give -kubeconfig: %w", err)
	}
	kube, err := newAPIServer(access)
	if err != nil {
		return fmt.Errorf("cannot use the credentials for the cluster: %w", err)
	}
	transport, err := cfg.tls.Transport(nil)
	if err != nil {
		return err
	}
	cfg.consul.client.Transport = transport
	s := newSyncer(cfg, kube, logger.Logger)
	if cfg.listen != "" {
		listener, err := net.Listen("tcp", cfg.listen)
		if err != nil {
			return fmt.Errorf("cannot use -listen: %w", err)
		}
		defer serveStatus(listener, s.status, logger.Logger)()
	}
	logger.Info("started", zap.String("node", cfg.node), zap.String("kubernetes", access.Host), zap.String("consul", cfg.consul.client.URL))
	if err := s.Open(ctx); err != nil {
		return err
	}
	<-ctx.Done()
	return s.Close()
}
