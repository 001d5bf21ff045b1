// Package kernel tests on a network that loses or delays packets. Unlike a proxy on loopback, a kernel repeats a lost packet
// after 0.2 s and a lost SYN after a second, and it goes on sending the bytes of a closed socket for minutes.
//
// Clients, a router and real servers each get a network namespace, with no route to anywhere else. The namespaces have no
// names and belong to a process of the test, so they vanish with the test however it ends.
//
// These are long tests. They need Linux, iproute2, nftables, and root or user namespaces, and are skipped otherwise. Those
// with a [Cable] also need /dev/net/tun. Their names begin with TestOnAKernel, by which .ci/run kernel finds them, here and in
// package e2e.
package kernel
