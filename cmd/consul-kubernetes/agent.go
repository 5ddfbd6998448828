package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"consul.internal/internal/client/consulhttp"
)

// maxAnswer is the maximum size of a response from the agent, in bytes.
const maxAnswer = 256 << 20

// agent is a client for the Consul agent's HTTP API.
type agent struct {
	client    consulhttp.Client
	tokenFile string // reread for each request, so that the Kubernetes Secret can be rotated
}

func (a agent) do(ctx context.Context, method, path string, in, out any) (consulhttp.Meta, error) {
	if a.tokenFile != "" {
		token, err := os.ReadFile(a.tokenFile)
		if err != nil {
			return consulhttp.Meta{}, fmt.Errorf("cannot read -token-file: %w", err)
		}
		a.client.Token = strings.TrimSpace(string(token))
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return a.client.Do(ctx, method, path, in, out)
}
