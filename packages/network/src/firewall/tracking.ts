/** Lets rules in the bridge family recognize the packets of established connections, in the way that the kernel allows. */
import { createHash } from 'node:crypto';
import type { LocalPort } from '@quorate/core/networks/network-state';
import { type Chain, filterHook, formatSet, quoteTap, type Table } from './syntax';

/** The kernel module that tracks bridged connections, or null if there is none. */
export type Tracking = 'nf_conntrack_bridge' | 'br_netfilter' | null;
/** `sender` identifies the port's VM in connection marks. See `createSenderNumbers`. */
export type TrackedPort = LocalPort & { readonly sender: number };
type Port = Pick<TrackedPort, 'sender' | 'tap'>;
/** The ports whose packets are recorded in their connections. See "Recorded senders" in DESIGN.md. */
export type Senders = { readonly ports: readonly Port[]; readonly namespace: 'host' | 'overlay' };
/** An expression that identifies a port's VM in a packet, and its value for a port. */
type PortKey = readonly [expression: string, getValue: (port: Port) => string | number];

const ESTABLISHED = 'ct state established,related';
/** The bit of the packet mark for tracked packets. In a connection mark, the bit says that a sender is recorded. */
export const MARK = 0x2000;
/** On a host bridge, this bit of the packet mark says that the sender's inbound rules allow the opposite direction. */
export const MAY_REPLY_MARK = 0x1000;
/** These bits are set only in the namespace of an overlay network, where no other program uses marks. */
const DIRECTION_MARKS = { original: 0x4000, reply: 0x8000 };
type ConnectionDirection = keyof typeof DIRECTION_MARKS;
/** Each of these fields of the connection mark identifies a VM that has sent a packet. */
const SENDER_FIELDS = { first: 0xfffc0000, second: 0x30fff };
const FIELDS = ['first', 'second'] as const;
type SenderField = (typeof FIELDS)[number];

/** Returns the expression that matches a bit of the packet mark. */
export const hasMark = (bit: number): string => `meta mark & ${bit} != 0`;
/** Returns the statement that sets a bit of the packet mark. */
export const setMark = (bit: number): string => `meta mark set meta mark | ${bit}`;

const invert = (bits: number): number => ~bits >>> 0;
const inDirection = (direction: ConnectionDirection): string => `ct state established ct direction ${direction}`;

/** Runs a command in a network namespace and returns its output. Rejects if the command fails. */
export type RunCommand = (command: readonly [string, ...string[]], input?: string) => Promise<string>;

/** Detects how bridged connections can be tracked in a namespace. The kernel loads nf_conntrack_bridge on demand. */
export const detectTracking = async (run: RunCommand): Promise<Tracking> => {
  const probe = `table bridge quorate_probe { chain probe { ${ESTABLISHED}; }; }`;
  if ((await run(['nft', '--check', '-f', '-'], probe).catch(() => null)) !== null) return 'nf_conntrack_bridge';
  const settings = ['iptables', 'ip6tables'].map((name) => `/proc/sys/net/bridge/bridge-nf-call-${name}`);
  return (await run(['cat', ...settings]).catch(() => '')) === '1\n1\n' ? 'br_netfilter' : null;
};

/** Returns the bridge family expression for established connections and their ICMP errors. */
export const matchTracked = (tracking: NonNullable<Tracking>): string =>
  tracking === 'br_netfilter' ? hasMark(MARK) : ESTABLISHED;

/** Returns the bridge family rules that accept packets of established connections. */
export const acceptEstablished = (tracking: Tracking): string[] =>
  tracking === null ? [] : [`${matchTracked(tracking)} accept`];

/**
 * Returns the bridge family expression for one direction of established connections, without related ICMP errors. It
 * works only in an overlay network.
 */
export const matchEstablished = (tracking: NonNullable<Tracking>, direction: ConnectionDirection): string =>
  tracking === 'br_netfilter' ? hasMark(DIRECTION_MARKS[direction]) : inDirection(direction);

const getSenderId = (sender: number, field: SenderField): number => (sender & SENDER_FIELDS[field]) >>> 0;
const hasSender = (mark: 'ct' | 'meta', sender: number, field: SenderField): string =>
  `${mark} mark & ${SENDER_FIELDS[field]} == ${getSenderId(sender, field)}`;
const setSender = (sender: number, field: SenderField): string =>
  `ct mark set ct mark & ${invert(SENDER_FIELDS[field])} | ${getSenderId(sender, field) + MARK}`;

/**
 * Returns the function that gives each VM of a node its `sender`, which is unique and not zero in both fields. It is a
 * hash of the VM's ID, so that it survives a restart and a migration. After a collision, the later VM gets another hash.
 */
export const createSenderNumbers = (listPorts: () => readonly Pick<LocalPort, 'vmId'>[]) => {
  const senders = new Map<string, number>();
  return (vmId: string): number => {
    const known = senders.get(vmId);
    if (known !== undefined) return known;
    const present = new Set(listPorts().map((port) => port.vmId));
    for (const id of senders.keys()) if (!present.has(id)) senders.delete(id);
    const taken = [0, ...senders.values()];
    for (let attempt = 0; ; attempt += 1) {
      const sender = createHash('sha256').update(`${vmId} ${attempt}`).digest().readUInt32BE();
      if (taken.some((other) => FIELDS.some((field) => getSenderId(other ^ sender, field) === 0))) continue;
      senders.set(vmId, sender);
      return sender;
    }
  };
};

/** Returns one chain for each VM, and the rule that jumps to them. `ports` must not be empty. */
const dispatchByVm = (
  { name, ports, key: [expression, getValue] }: { name: string; ports: readonly Port[]; key: PortKey },
  getRules: (sender: number) => string[],
): { rule: string; chains: Chain[] } => {
  const senders = [...new Set(ports.map(({ sender }) => sender))];
  const jumps = new Map(ports.map((port) => [getValue(port), `jump ${name}_${senders.indexOf(port.sender)}`]));
  return {
    rule: `${expression} vmap ${formatSet([...jumps].map(([value, jump]) => `${value} : ${jump}`))}`,
    chains: senders.map((sender, index) => ({ name: `${name}_${index}`, rules: getRules(sender) })),
  };
};

/** Returns the chains that write the sender of a packet into the mark of its connection. */
const renderRecording = ({ ports, namespace }: Senders, hook: string, key: PortKey): Chain[] => {
  const { rule, chains } = dispatchByVm({ name: 'sent_by', ports, key }, (sender) => [
    `${hasSender('ct', sender, 'first')} return`,
    `${hasSender('ct', sender, 'second')} return`,
    `ct mark & ${SENDER_FIELDS.first} == 0 ${setSender(sender, 'first')} return`,
    `ct mark & ${SENDER_FIELDS.second} != 0 ${hasMark(MAY_REPLY_MARK)} return`,
    setSender(sender, 'second'),
  ]);
  const match = `ct state new,established${namespace === 'overlay' ? ' ct direction original' : ''}`;
  return [...chains, { name: 'record_sender', hook, rules: [`${match} ${rule}`] }];
};

/**
 * Returns the bridge family chains that record senders, and a rule that uses the records. The rule applies `statement`
 * to an established packet if the VM that receives it has sent a packet of the same connection. The chains record after
 * the priority -10 of the prerouting hook, at which `MAY_REPLY_MARK` is set.
 */
export const renderResponses = (
  tracking: NonNullable<Tracking>,
  senders: Senders,
  statement: string,
): { rule: string; chains: Chain[] } => {
  const { ports } = senders;
  const hook = filterHook('prerouting', -5);
  const byTap: PortKey = ['iifname', quoteTap];
  const dispatch = (mark: 'ct' | 'meta') =>
    dispatchByVm({ name: 'received_by', ports, key: ['oifname', quoteTap] }, (sender) =>
      FIELDS.map((field) => `${hasSender(mark, sender, field)} ${statement}`),
    );
  if (tracking === 'nf_conntrack_bridge') {
    const { rule, chains } = dispatch('ct');
    return { rule: `ct state established ${rule}`, chains: [...chains, ...renderRecording(senders, hook, byTap)] };
  }
  const { rule, chains } = dispatch('meta');
  const marking = dispatchByVm({ name: 'sent_by', ports, key: byTap }, (sender) => [
    `meta mark set meta mark & ${invert(SENDER_FIELDS.first)} | ${getSenderId(sender, 'first')}`,
  ]);
  return {
    rule: `${hasMark(MARK)} ${rule}`,
    chains: [...chains, ...marking.chains, { name: 'record_sender', hook, rules: [marking.rule] }],
  };
};

/**
 * Returns the tables that these expressions depend on. With br_netfilter, only the inet family knows the state of a
 * connection, so it passes the state in the packet mark. If br_netfilter is turned off, no additional packet is allowed.
 */
export const renderTrackingTables = (tracking: Tracking, name: string, senders: Senders): Table[] => {
  if (tracking !== 'br_netfilter') return [];
  const directions: ConnectionDirection[] = senders.namespace === 'overlay' ? ['original', 'reply'] : [];
  const marks = [
    { match: ESTABLISHED, bit: MARK },
    ...directions.map((direction) => ({ match: inDirection(direction), bit: DIRECTION_MARKS[direction] })),
  ];
  const hasSenders = `ct state established ct mark & ${MARK} != 0`;
  const rules = [
    `${hasSenders} ${hasMark(MAY_REPLY_MARK)} meta mark set ct mark | ${MAY_REPLY_MARK}`,
    `${hasSenders} meta mark & ${MAY_REPLY_MARK} == 0 meta mark set ct mark`,
    `meta mark set meta mark & ${invert(marks.reduce((bits, { bit }) => bits | bit, 0))}`,
    ...marks.map(({ match, bit }) => `${match} ${setMark(bit)}`),
  ];
  const chains: Chain[] = ['prerouting', 'output'].map((hook) => ({ name: hook, hook: filterHook(hook, 0), rules }));
  if (senders.ports.length > 0) {
    const byMark: PortKey = [`meta mark & ${SENDER_FIELDS.first}`, ({ sender }) => getSenderId(sender, 'first')];
    // Connections are tracked at priority -200, and other programs change marks at -150.
    chains.push(...renderRecording(senders, filterHook('prerouting', -190), byMark));
  }
  return [{ family: 'inet', name: `${name}_tracking`, chains }];
};
