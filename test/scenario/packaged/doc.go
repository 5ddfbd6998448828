// Package packaged contains the scenarios of machines that have, or have run with, the package's configuration file.
package packaged
