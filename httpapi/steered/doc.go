// Package steered serves a service's instances with their shares, for /v1/health/service/NAME?steered.
//
// The answer comes from the views of this agent, as that of DNS does. Requests with the same question share one watch,
// so the shares are computed and encoded once for all of them.
package steered
