. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
at server-1 <<-'END'
	# Stands in for the unit's LogsDirectory.
	mount -t tmpfs -o mode=755 log /var/log && mkdir -m 1777 /var/log/consul
END
init
