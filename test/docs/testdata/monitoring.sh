. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine web-1 10.0.0.11
machine monitor 10.0.0.20
init
enroll web-1
package monitor
at monitor <<-'END'
	grep -q ^prometheus: /etc/group || echo prometheus:x:991: >>/etc/group
	mkdir -p /etc/prometheus
	mount -t tmpfs -o mode=755 prometheus /etc/prometheus
	# The package's alerts, in a copy of /usr/share that this machine alone sees.
	mkdir -p /run/share/consul/monitoring
	cp "$TOP/monitoring/alerts.yml" /run/share/consul/monitoring/
	mount -t overlay -o lowerdir=/run/share:/usr/share share /usr/share
END
