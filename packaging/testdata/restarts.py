"""Restarts, upgrades, kills and freezes a server and a client agent under queries. scripts/test-restarts.sh runs it."""
import asyncio
import collections
import pathlib
import socket
import time

SERVER, CLIENT = "consul", "consul@client"
ADDRESS = {SERVER: "127.0.0.1", CLIENT: "127.0.0.2"}
QUERY = b"\0\1\1\0\0\1\0\0\0\0\0\0\3web\7service\6consul\0\0\1\0\1"
ACL = """acl { enabled = true default_policy = "deny"
  tokens { initial_management = "%s" default = "%s" } }
""" % (("0b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10",) * 2)


async def sh(line):
    process = await asyncio.create_subprocess_shell(line, stdout=asyncio.subprocess.PIPE)
    out, _ = await process.communicate()
    assert process.returncode == 0, line
    return out.decode().strip()


async def ask(address, tcp=False):
    """Sends one query, without a retry, and returns the outcome."""
    loop = asyncio.get_running_loop()
    with socket.socket(type=socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as s:
        s.setblocking(False)
        prefix = len(QUERY).to_bytes(2, "big") if tcp else b""
        try:
            async with asyncio.timeout(2):
                await loop.sock_connect(s, (address, 8600))
                s.send(prefix + QUERY)
                reply = (await loop.sock_recv(s, 512))[len(prefix):]
        except OSError as e:
            return type(e).__name__
    return "answered" if len(reply) > 7 and reply[7] else f"header {reply[:8].hex()}"


async def answers(unit):
    """Returns the seconds until the unit answers."""
    began = time.monotonic()
    while await ask(ADDRESS[unit]) != "answered":
        assert time.monotonic() - began < 30, f"{unit} does not answer"
        await asyncio.sleep(0.05)
    return time.monotonic() - began


async def under_queries(what, line, may_lose=0):
    """Runs a command while each agent gets 200 queries a second. Every tenth goes over TCP."""
    outcomes, longest = collections.Counter(), 0

    async def timed(unit, tcp):
        nonlocal longest
        sent = time.monotonic()
        outcome = await ask(ADDRESS[unit], tcp)
        outcomes[outcome if outcome == "answered" else f"{unit}, TCP {tcp}: {outcome}"] += 1
        longest = max(longest, time.monotonic() - sent)

    async with asyncio.TaskGroup() as group:
        command, began, n = group.create_task(sh(f"sleep 0.2 && {line} && sleep 1")), time.monotonic(), 0
        while not command.done():
            n += 1
            for unit in ADDRESS:
                group.create_task(timed(unit, n % 10 == 0))
            await asyncio.sleep(began + n / 200 - time.monotonic())
    print(f"{what}: {dict(outcomes)}; the longest wait was {longest:.2f} s")
    assert outcomes["answered"] >= 2 * n - may_lose


async def show(name):
    return (await sh(f"systemctl show --value --property={name} {SERVER} {CLIENT}")).split()


async def flood(seconds):
    """Fills the client agent's socket with messages that get no answer."""
    await sh(f"""timeout {seconds} perl -MIO::Socket -e '$s = IO::Socket::INET->new(Proto => "udp", PeerAddr => "127.0.0.2:8600");
        $s->send("\\xff" x 40) while 1' || true""")


async def main():
    await sh("dpkg -i /probe/1/packages/*.deb && install -d -g consul -m 0750 /etc/consul@client.d")
    config = pathlib.Path("/etc/consul@client.d/agent.hcl")
    pathlib.Path("/etc/consul.d/acl.hcl").write_text(ACL)
    config.write_text(ACL + """node_name = "client" bind_addr = "127.0.0.2" client_addr = "127.0.0.2" retry_join = ["127.0.0.1"]
        dns_config { udp_sockets = 2 shared_addresses = ["127.0.0.53"] } service { name = "web" }""")
    await sh(f"systemctl start {SERVER} {CLIENT}")
    for unit in ADDRESS:
        await answers(unit)
    for unit in ADDRESS:
        await under_queries(f"20 restarts of {unit}", f"for i in $(seq 20); do systemctl restart {unit} && sleep 0.5 || exit; done")
    before = await show("MainPID")
    await under_queries("an upgrade", "dpkg -i /probe/2/packages/*.deb")
    assert not set(before) & set(await show("MainPID"))
    for unit in ADDRESS:  # a crash loses the queries that the agent has read
        await under_queries(f"a crash of {unit}", f"systemctl kill --signal=KILL {unit}", may_lose=3)

    await sh(f"systemctl kill --signal=STOP {SERVER}")
    waited, _ = await asyncio.gather(answers(SERVER), flood(22))
    print(f"a frozen agent answers after {waited:.0f} s")
    assert await show("NRestarts") == ["2", "1"], "a flood without servers must not trigger the watchdog"

    config.write_text(config.read_text().replace("127.0.0.53", "127.0.0.54"))
    await sh(f"systemctl restart {CLIENT}")
    assert await ask("127.0.0.54") == "answered"
    assert await ask("127.0.0.53") == "ConnectionRefusedError"
    await sh(f"systemctl stop {SERVER}")
    assert await ask(ADDRESS[SERVER]) == "ConnectionRefusedError"
    config.write_text(config.read_text().replace('client_addr = "127.0.0.2"', 'client_addr = "0.0.0.0"'))
    await sh(f"systemctl restart {CLIENT}")  # the new socket overlaps the stored ones
    assert await ask("127.0.0.99") == "answered"

    config.write_text('bind_addr = "192.0.2.1"')
    await sh(f"systemctl restart {CLIENT} 2>&1 || sleep 5")
    assert 2 <= int((await show("NRestarts"))[1]) <= 5, "an agent that cannot start is tried every 2 s"
    assert await ask(ADDRESS[CLIENT]) == "ConnectionRefusedError"
    print("passed")


try:
    asyncio.run(main())
except Exception:
    print(asyncio.run(sh("journalctl --no-pager -o cat -n 40 -u 'consul*'")))
    raise
