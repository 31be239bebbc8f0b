/** Checks that the tracked connections of an address do not bypass the groups of the port that uses it. */
import assert from 'node:assert/strict';
import type { TestGuest } from '../../testing/test-network';

type Guest = Pick<TestGuest, 'sh' | 'address' | 'mac'>;
type Pair = { readonly client: Guest; readonly holder: Guest; readonly address: string };

/** The holder's groups must allow only this UDP port inbound, and nothing outbound. */
export const ALLOWED_PORT = 7_000;
const DENIED_PORT = 7_001;
const BROADCAST_MAC = 'ff:ff:ff:ff:ff:ff';

/** Sends the denied and then the allowed datagram. `from` and `to` are Python tuples, which can use `port`. */
const send = (guest: Guest, from: string, to: string) =>
  guest.sh(`python3 -IS -c 'from socket import *
for port in ${DENIED_PORT}, ${ALLOWED_PORT}:
    sender = socket(AF_INET, SOCK_DGRAM); sender.bind(${from}); sender.sendto(b"x", ${to}); sender.close()'`);

/** Counts and drops the datagrams of each port, so that the guest sends no ICMP errors. */
const observe = (guest: Guest, field: 'sport' | 'dport') =>
  guest.sh(`nft 'add table ip observer; delete table ip observer; table ip observer { chain count {
    type filter hook prerouting priority -400
    udp ${field} ${DENIED_PORT} counter drop; udp ${field} ${ALLOWED_PORT} counter drop; }; }'`);

/** Waits for the allowed datagram, which was sent last. Returns the number of denied datagrams that arrived. */
const countDenied = async (guest: Guest): Promise<number> => {
  const listing = await guest.sh(`timeout 30 sh -c '
    until nft list table ip observer | grep -q "${ALLOWED_PORT} counter packets [1-9]"; do sleep 0.05; done'
    nft list table ip observer; nft delete table ip observer`);
  return Number(/packets (\d+)/.exec(listing)?.[1]);
};

/**
 * The client floods a denied datagram, so that the holder's node tracks it when it leaves through another port. The
 * holder then sends a "reply", and the client sends again. Asserts that only the allowed port gets through.
 */
export const expectNoForgedConnection = async ({ client, holder, address }: Pair): Promise<void> => {
  const clientSocket = `("${client.address}", 7100)`;
  const holderSocket = `("${address}", port)`;
  const sendRequests = async (mac: string): Promise<number> => {
    await observe(holder, 'dport');
    await client.sh(`ip route replace ${address} dev eth0; ip neighbor replace ${address} dev eth0 lladdr ${mac}`);
    await send(client, clientSocket, holderSocket);
    return countDenied(holder);
  };
  const flooded = await sendRequests(BROADCAST_MAC);
  await observe(client, 'sport');
  await send(holder, holderSocket, clientSocket);
  const replies = await countDenied(client);
  const established = await sendRequests(holder.mac);
  await client.sh(`ip route delete ${address}; ip neighbor delete ${address} dev eth0`);
  assert.deepEqual({ flooded, replies, established }, { flooded: 0, replies: 0, established: 0 });
};

/**
 * The client floods a datagram with the holder's address as its source, and then sends a "reply" to the holder.
 * Asserts that only the allowed port gets through. The holder's groups may allow any outbound traffic.
 */
export const expectNoForgedOrigin = async ({ client, holder, address }: Pair): Promise<void> => {
  const clientSocket = `("${client.address}", 7200)`;
  const holderSocket = `("${address}", port)`;
  const [source, destination] = [address, client.address].map((text) => `inet_aton("${text}")`);
  // The kernel completes the IP header of a raw socket, and sends the packet to the next hop in `sendto`.
  await client.sh(`ip neighbor replace ${address} dev eth0 lladdr ${BROADCAST_MAC}
    python3 -IS -c 'from socket import *; from struct import pack
packet = pack("!B7xBB2x4s4s4H", 0x45, 64, IPPROTO_UDP, ${source}, ${destination}, ${DENIED_PORT}, 7200, 8, 0)
socket(AF_INET, SOCK_RAW, IPPROTO_RAW).sendto(packet, ("${address}", 0))'
    ip neighbor replace ${address} dev eth0 lladdr ${holder.mac}`);
  await observe(holder, 'dport');
  await send(client, clientSocket, holderSocket);
  await client.sh(`ip neighbor delete ${address} dev eth0`);
  assert.deepEqual({ replies: await countDenied(holder) }, { replies: 0 });
};

/** Asserts that the ICMP error for a datagram to a closed port reaches the client. */
export const expectRefused = (client: Guest, address: string): Promise<void> =>
  assert.rejects(
    client.sh(`python3 -IS -c 'from socket import *
client = socket(AF_INET, SOCK_DGRAM); client.settimeout(15); client.connect(("${address}", 9))
client.send(b"x"); client.recv(1)'`),
    /ConnectionRefusedError/,
  );

/** Sends one datagram to an echo port of the server, without a retry, and asserts that the reply arrives. */
export const expectFirstReply = async (client: Guest, server: Guest): Promise<void> => {
  await client.sh(`python3 -IS -c 'from socket import *
client = socket(AF_INET, SOCK_DGRAM); client.settimeout(15); client.connect(("${server.address}", 81))
client.send(b"x"); client.recv(1)'`);
};
