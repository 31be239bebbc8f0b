/**
 * Sets the name servers and the MTU in the DHCP replies of a NAT backend. QEMU has no option for the MTU, and it
 * redirects the name server that it announces to the host's resolver. Sources: RFC 2131 and RFC 2132.
 */

/** `nameServers` holds IPv4 addresses as numbers. An empty list keeps the name server of the NAT backend. */
export type DhcpOptions = { readonly nameServers: readonly number[]; readonly mtu?: number | undefined };

/** The offsets in a frame. The NAT backend sends no IP options. */
const IP_HEADER = 14;
const UDP_HEADER = 34;
const FIRST_OPTION = UDP_HEADER + 8 + 240;
const OPTION = { pad: 0, nameServers: 6, mtu: 26, end: 255 } as const;
/** The source port 67 and the destination port 68. */
const SERVER_TO_CLIENT = 0x0043_0044;

/** Returns true if a frame from the NAT backend is a DHCP reply of the gateway. */
export const isDhcpReply = (frame: Buffer, gateway: number): boolean =>
  frame.length > FIRST_OPTION &&
  frame.readUInt16BE(12) === 0x0800 &&
  frame.readUInt8(IP_HEADER) === 0x45 &&
  frame.readUInt8(IP_HEADER + 9) === 17 &&
  frame.readUInt32BE(IP_HEADER + 12) === gateway &&
  frame.readUInt32BE(UDP_HEADER) === SERVER_TO_CLIENT;

/** Returns a copy of a DHCP reply with the given options. */
export const withDhcpOptions = (reply: Buffer, { nameServers, mtu }: DhcpOptions): Buffer => {
  const parts = [reply.subarray(0, FIRST_OPTION)];
  for (let offset = FIRST_OPTION; (reply[offset] ?? OPTION.end) !== OPTION.end; ) {
    const end = offset + (reply[offset] === OPTION.pad ? 1 : 2 + (reply[offset + 1] ?? 0));
    if (reply[offset] !== OPTION.nameServers || nameServers.length === 0) parts.push(reply.subarray(offset, end));
    offset = end;
  }
  const addresses = nameServers.flatMap((address) => [24, 16, 8, 0].map((shift) => (address >>> shift) & 255));
  if (addresses.length > 0) parts.push(Buffer.from([OPTION.nameServers, addresses.length, ...addresses]));
  if (mtu !== undefined) parts.push(Buffer.from([OPTION.mtu, 2, mtu >> 8, mtu & 255]));
  parts.push(Buffer.from([OPTION.end]));
  // The frame keeps its padding, because some clients ignore a short reply.
  const frame = Buffer.concat(parts, Math.max(reply.length, Buffer.concat(parts).length));

  frame.writeUInt16BE(frame.length - IP_HEADER, IP_HEADER + 2);
  frame.writeUInt16BE(frame.length - UDP_HEADER, UDP_HEADER + 4);
  // In IPv4, a UDP checksum of zero means that there is none.
  frame.writeUInt16BE(0, UDP_HEADER + 6);
  frame.writeUInt16BE(0, IP_HEADER + 10);
  let sum = 0;
  for (let offset = IP_HEADER; offset < UDP_HEADER; offset += 2) sum += frame.readUInt16BE(offset);
  frame.writeUInt16BE(0xffff - (sum % 0xffff || 0xffff), IP_HEADER + 10);
  return frame;
};
