"""Runs a command while the local agent gets queries without retries. Fails if the command fails, or if a query gets no address."""
import socket
import subprocess
import sys
import time

QUERY = b"\0\1\1\0\0\1\0\0\0\0\0\0\6consul\7service\6consul\0\0\1\0\1"
command, asked, lost = subprocess.Popen(sys.argv[1:], stdout=sys.stderr), 0, []
while command.poll() is None:
    asked += 1
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.settimeout(5)  # as long as glibc waits
        try:
            s.connect(("127.0.0.1", 8600))
            s.send(QUERY)
            reply = s.recv(512)
            if not reply[7]:
                lost.append(reply[:8].hex())
        except OSError as e:
            lost.append(str(e))
    time.sleep(0.005)
print(f"{len(lost)} of {asked} queries were lost {lost[:5]}")
sys.exit(command.returncode or bool(lost) or not asked)
