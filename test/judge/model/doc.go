// Package model judges recorded answers by the rules R1 to R5, G1 and G2, and by the rules of traffic policies and drains.
//
// A Record holds what was true during a run: every committed catalog, and the state of the
// machines and of the network. Judge compares each answer with it. The package imports nothing of
// the product, so that it cannot share a mistake with it.
//
// The model does not know when an agent notices a fault or which server it uses. It therefore works
// with bounds: a datacenter must be lost, may be lost, or counts; it is certainly reachable,
// certainly unreachable, or in doubt. An answer is wrong only if no such choice explains it.
package model
