// Package steering counts where real resolvers send their clients under traffic policies and drains. It contains only
// tests, which have the build tag interop; make interop-steering runs them in a network namespace.
package steering
