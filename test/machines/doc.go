// Package machines tests the package on throw-away machines with real systemd. scripts/test-machines.sh runs it.
//
// Each test has a site of its own with three machines: a router, a server and a client. The router has the bridge, the
// upstream name server (unbound) and the DHCP server (dnsmasq). No link leaves the site.
//
// kinds_test.go has the kinds of client, and life_test.go has the steps that each kind goes through.
// resolver_test.go and programs_test.go have the cases that only one kind needs.
// repository_test.go subscribes to a repository with apt and dnf, and runs the scripts of the RPM.
// unattended_test.go runs the playbook and the cloud-init file of the manual, on sites with more machines.
package machines
