// Package ratelimit limits the rate of operations that a server handles, both overall and per
// client address, and the rate of requests that an agent sends.
//
// It covers both HTTP and RPC. Connections are limited by package internal/connlimit, and DNS
// queries answered from memory are not limited here.
package ratelimit
