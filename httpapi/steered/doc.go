// Package steered gives HTTP clients the answers that DNS gives. It serves /v1/health/service/NAME?steered, which lists a service's
// instances with their traffic shares, and the discovery reads of the steered port (ports.http_steered).
//
// Like DNS answers, the responses come from the agent's in-memory views. Identical requests use the same watch, so the traffic
// shares are computed and encoded only once. For the two routes that cover all names, readers with equal rights share a listing,
// which keeps a result for each name.
package steered
