// Package zones contains the scenarios of users' DNS zones.
package zones
