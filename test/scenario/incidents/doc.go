// Package incidents has the scenarios of the record of health, of failing names, and of a database's primary in several datacenters.
package incidents
