first m1 10.0.0.1
machine m2 10.0.0.11
server 1 m1
client m2
