// Package kubernetes implements the kubernetes auth method, which verifies service account
// tokens through the cluster's TokenReview API.
package kubernetes
