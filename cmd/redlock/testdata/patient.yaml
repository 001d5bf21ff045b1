# The settings of the commands in the tests. On a busy machine the nodes may get no processor for longer than the
# default. A node timeout must be below each --ttl, and the shortest one is 1 s.
node-timeout: 900ms
