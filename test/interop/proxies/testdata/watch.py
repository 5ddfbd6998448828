"""Blocks on the service web, and prints the addresses and weights of each answer in one line."""
import sys

import consul

client, index = consul.Consul(sys.argv[1], int(sys.argv[2]), token=sys.argv[3]), None
while True:
    index, entries = client.health.service("web", passing=True, index=index)
    print(*(f"{e['Service']['Address']}={e['Service']['Weights']['Passing']}" for e in entries), flush=True)
