// Package kv defines the types of the key/value store: entries, sessions, events and transaction
// operations, along with their limits and stateless validation.
//
// Package store/state stores them and performs the validation that depends on the state.
package kv
