/**
 * Decides whether an IP address belongs to this host, to its link or to a cloud metadata service. Requests to URLs that
 * users supply must not reach those addresses. Addresses are always compared in parsed form, never as text.
 */
import { createSocket } from 'node:dgram';
import { BlockList, isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { CLOUD_METADATA_ADDRESSES } from '@quorate/core/networks/cloud-metadata';
import { canonicalAddress } from '@quorate/core/text/address';

/** `::/96` contains the unspecified address, loopback and deprecated IPv4-compatible addresses (RFC 4291, 2.5.5.1). */
const LOCAL_NETWORKS = ['127.0.0.0/8', '169.254.0.0/16', '0.0.0.0/8', '::/96', 'fe80::/10'];
/** The metadata services of AWS and Google Cloud over IPv6. */
const IPV6_METADATA_ADDRESSES = ['fd00:ec2::254', 'fd20:ce::254'];
/** A NAT64 gateway translates this prefix to the IPv4 address in the last 32 bits (RFC 6052, 2.1). */
const NAT64_PREFIX = '64:ff9b::';
const DISCARD_PORT = 9;

/**
 * Checks an IPv4 or IPv6 address in any notation.
 *
 * @returns True for loopback, link-local and metadata addresses and for every address assigned to this host. Text that
 *   is not an IP address also returns true, so that callers reject it.
 */
export const isLocalAddress = async (text: string): Promise<boolean> => {
  const address = canonicalAddress(text);
  if (address === null) return true;
  return listLocalNetworks().check(address, isIPv6(address) ? 'ipv6' : 'ipv4') || isRoutedToThisHost(address);
};

/** The list is built for each request, because this host can gain an address at any time, such as the virtual IP. */
const listLocalNetworks = (): BlockList => {
  const assigned = Object.values(networkInterfaces()).flatMap((entries = []) => entries.map(({ address }) => address));
  const list = new BlockList();
  for (const network of [...LOCAL_NETWORKS, ...IPV6_METADATA_ADDRESSES, ...CLOUD_METADATA_ADDRESSES, ...assigned]) {
    const [address = '', bits] = network.split('/');
    if (isIPv6(address)) {
      list.addSubnet(address, Number(bits ?? 128), 'ipv6');
      continue;
    }
    list.addSubnet(address, Number(bits ?? 32), 'ipv4');
    list.addSubnet(NAT64_PREFIX + address, 96 + Number(bits ?? 32), 'ipv6');
  }
  return list;
};

/**
 * `networkInterfaces()` omits interfaces without a carrier, such as an empty bridge, although their addresses still
 * reach this host. For such a destination the kernel chooses the destination itself as the source address. Connecting a
 * UDP socket only performs that route lookup and sends no packet.
 */
const isRoutedToThisHost = (address: string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4');
    const finish = (isLocal: boolean): void => {
      socket.close();
      resolve(isLocal);
    };
    socket.once('error', () => finish(false));
    socket.once('connect', () => finish(canonicalAddress(socket.address().address) === address));
    socket.connect(DISCARD_PORT, address);
  });
