. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
if command -v podman >/dev/null; then
	. "$TOP/test/interop/containers/podman.sh"
	# sudo drops the variables that name these files.
	mkdir -p /etc/containers
	cp "$CONTAINERS_CONF" "$CONTAINERS_STORAGE_CONF" /etc/containers/
	podman system service --time=0 unix:///run/podman/podman.sock &
	timeout 60 bash -c 'until [ -S /run/podman/podman.sock ]; do sleep 0.02; done'
	chgrp consul /run/podman/podman.sock
	chmod 0660 /run/podman/podman.sock
fi
init
