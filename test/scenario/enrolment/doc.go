// Package enrolment contains the scenarios of enrolled federations: invitations, roots, rebuilds and their status.
package enrolment
