/**
 * Copies a NIC's tracked connections to the target of a migration. Without them, a security group on the target would
 * drop the replies on idle connections. Connections to the outside are not copied, because their source address changes.
 */
import { isIP } from 'node:net';
import { PROXY_CIDR } from '@quorate/core/networks/overlay-addresses';
import { cidrContains, getEui64Address } from '@quorate/core/text/ip-ranges';
import { MARK } from './firewall/tracking';
import type { Host } from './host';
import type { NetworkModel } from './model';
import type { CallInput } from './protocol';

type Nic = CallInput<'exportConnections'>;

/** This many entries fit into one message between a node and a replica. */
const MAX_ENTRIES = 20_000;
/**
 * conntrack reads the whole table for each update, while the guest is paused. Any other connection gets its mark with
 * the guest's next packet.
 */
const MAX_UPDATES = 100;
/** A TCP or UDP entry without address translation, as `conntrack --output save` prints it. */
const ENTRY =
  /^-[AI] -t \d{1,9} -u [A-Z_,]+ -s ([\da-f.:]+) -d ([\da-f.:]+) -r \2 -q \1 -p (?:tcp|udp) --sport (\d{1,5}) --dport (\d{1,5}) --reply-port-src \4 --reply-port-dst \3(?: --state (?:SYN_SENT|SYN_RECV|ESTABLISHED|FIN_WAIT|CLOSE_WAIT))?(?: -m (\d{1,10}))? *$/;
/** The original direction and the mark of an entry in conntrack's default format. */
const MARKED_ENTRY = /^(tcp|udp) .*? src=(\S+) dst=(\S+) sport=(\d+) dport=(\d+) .* mark=(\d+)/gm;

/** Formats the protocol, the two addresses and the two ports of a connection as options of conntrack. */
const formatTuple = ([protocol, source, destination, sourcePort, port]: readonly string[]): string =>
  `-s ${source} -d ${destination} -p ${protocol} --sport ${sourcePort} --dport ${port}`;
const getTuple = (entry: string): string =>
  formatTuple([entry.includes('-p tcp') ? 'tcp' : 'udp', ...(ENTRY.exec(entry)?.slice(1, 5) ?? [])]);
const getMark = (entry: string): string | undefined => ENTRY.exec(entry)?.[5];

/** Returns the NIC's open connections, one per line, with the marks that record their senders. */
export const exportConnections = async (host: Host, model: NetworkModel | undefined, nic: Nic): Promise<string> => {
  const dump = (...options: string[]) => host.run(`network-${nic.vni}`, ['conntrack', '--dump', ...options]);
  const entries = selectEntries(await dump('--output', 'save'), model, nic);
  // That format omits the mark (findings/conntrack-save-omits-mark.sh).
  const marked = [...(await dump('--mark', `${MARK}/${MARK}`)).matchAll(MARKED_ENTRY)];
  const floating = model?.findMembers('mac', nic.mac)[0]?.floatingAddresses ?? [];
  const outgoing = marked.filter(([, , source = '']) => floating.includes(source));
  const marks = new Map(outgoing.map((match) => [formatTuple(match.slice(1, 6)), match[6]]));
  return entries.replace(/.+/g, (line) => {
    const mark = marks.get(getTuple(line));
    return mark === undefined ? line : `${line.trimEnd()} -m ${mark}`;
  });
};

/** Adds the NIC's connections. The text comes from another node, so all other lines are ignored. */
export const importConnections = async (
  host: Host,
  model: NetworkModel | undefined,
  input: CallInput<'importConnections'>,
): Promise<null> => {
  const entries = selectEntries(input.connections, model, input);
  if (entries === '') return null;
  const run = (options: string[], text?: string) => host.run(`network-${input.vni}`, ['conntrack', ...options], text);
  // The node already tracks the connections to its own guests, and adding such an entry again does not set its mark.
  const marked = entries.split('\n').filter((entry) => getMark(entry) !== undefined);
  const existing = marked.length === 0 ? '' : await run(['--dump', '--output', 'save']);
  const tuples = new Set(existing.split('\n').map(getTuple));
  const updates = marked
    .filter((entry) => tuples.has(getTuple(entry)))
    .slice(0, MAX_UPDATES)
    .map((entry) => `-U ${getTuple(entry)} -m ${getMark(entry)}\n`);
  await run(['--load-file', '-'], entries + updates.join(''));
  return null;
};

/** Returns true if the NIC has opened a TCP connection to the outside that is still established. */
export const hasOutsideConnection = async (host: Host, model: NetworkModel | undefined, nic: Nic): Promise<boolean> => {
  const addresses = classifyAddresses(model, nic);
  if (addresses === null) return false;
  const text = await host.run(`network-${nic.vni}`, ['conntrack', '--dump', '-p', 'tcp', '--state', 'ESTABLISHED']);
  return text
    .matchAll(/^tcp .*? src=(\S+) dst=(\S+)/gm)
    .some(([, source = '', destination = '']) => addresses.isOwn(source) && !addresses.isInside(destination));
};

/** Returns tests for the NIC's addresses and for those of its network, or null if the network has no such NIC. */
const classifyAddresses = (model: NetworkModel | undefined, { mac }: Nic) => {
  const overlay = model?.getOverlay();
  const [member] = model?.findMembers('mac', mac) ?? [];
  if (!overlay || !member?.address) return null;
  const own = [`${member.address}/32`, `${getEui64Address(overlay.ipv6Cidr, mac)}/128`];
  const floating = new Set(member.floatingAddresses);
  const isIn = (blocks: readonly string[]) => (address: string) =>
    isIP(address) !== 0 && blocks.some((block) => cidrContains(block, address));
  return {
    isOwn: (address: string) => floating.has(address) || isIn(own)(address),
    isInside: isIn([overlay.cidr, overlay.ipv6Cidr, PROXY_CIDR]),
  };
};

const selectEntries = (text: string, model: NetworkModel | undefined, nic: Nic): string => {
  const addresses = classifyAddresses(model, nic);
  if (addresses === null) return '';
  const entries = text.split('\n').filter((line) => {
    const ends = ENTRY.exec(line)?.slice(1, 3) ?? [];
    return ends.some(addresses.isOwn) && ends.every(addresses.isInside);
  });
  return entries
    .slice(0, MAX_ENTRIES)
    .map((line) => `${line}\n`)
    .join('');
};
