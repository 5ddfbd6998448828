// Package steered serves /v1/health/service/NAME?steered, which lists a service's instances with their traffic shares.
//
// Like DNS answers, the responses come from the agent's in-memory views. Identical requests use the same watch, so the traffic
// shares are computed and encoded only once.
package steered
