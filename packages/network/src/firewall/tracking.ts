/** Lets rules in the bridge family recognize the packets of established connections, in the way that the kernel allows. */
import { filterHook, type Table } from './syntax';

/** The kernel module that tracks bridged connections, or null if there is none. */
export type Tracking = 'nf_conntrack_bridge' | 'br_netfilter' | null;

const ESTABLISHED = 'ct state established,related';
/** A bit of the packet mark. Kubernetes, Calico and Tailscale use higher bits. */
const MARK = 0x2000;
/** These bits are set only in the namespace of an overlay network, where no other program uses marks. */
const DIRECTION_MARKS = { original: 0x1, reply: 0x2 };
type ConnectionDirection = keyof typeof DIRECTION_MARKS;
/** On a host bridge, these bits of the connection mark record the directions in which a filtered NIC has sent a packet. */
const SENT_MARKS = { original: 0x1000, reply: 0x2000 };
/** Further bits of the packet mark on a host bridge. Only br_netfilter needs `fromNic` and `isResponse`. */
export const HOST_MARKS = { mayReply: 0x1000, fromNic: 0x800, isResponse: 0x400 };

/** Returns the expression that matches a bit of the packet mark. */
export const hasMark = (bit: number): string => `meta mark & ${bit} != 0`;
/** Returns the statement that sets a bit of the packet mark. */
export const setMark = (bit: number): string => `meta mark set meta mark | ${bit}`;

const inDirection = (direction: ConnectionDirection): string => `ct state established ct direction ${direction}`;

const RECORD_SENT = Object.entries(SENT_MARKS).map(
  ([direction, bit]) => `ct state new,established ct direction ${direction} ct mark set ct mark | ${bit}`,
);
const RESPONSES = [
  `${inDirection('reply')} ct mark & ${SENT_MARKS.original} != 0`,
  `${inDirection('original')} ct mark & ${SENT_MARKS.reply} != 0`,
];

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

/** Returns the bridge family statements for a packet from a filtered NIC. They must run before br_netfilter. */
export const recordSent = (tracking: NonNullable<Tracking>): string[] =>
  tracking === 'br_netfilter' ? [setMark(HOST_MARKS.fromNic)] : RECORD_SENT;

/** Returns alternative expressions for a packet whose connection has passed `recordSent` in the opposite direction. */
export const matchResponses = (tracking: NonNullable<Tracking>): string[] =>
  tracking === 'br_netfilter' ? [hasMark(HOST_MARKS.isResponse)] : RESPONSES;

/**
 * Returns the bridge family expression for one direction of established connections, without related ICMP errors. It
 * works only in an overlay network.
 */
export const matchEstablished = (tracking: NonNullable<Tracking>, direction: ConnectionDirection): string =>
  tracking === 'br_netfilter' ? hasMark(DIRECTION_MARKS[direction]) : inDirection(direction);

/**
 * Returns the tables that these expressions depend on. With br_netfilter, only the inet family knows the state of a
 * connection, so it passes the state in the packet mark. If br_netfilter is turned off, no additional packet is allowed.
 */
export const renderTrackingTables = (tracking: Tracking, name: string, namespace: 'host' | 'overlay'): Table[] => {
  if (tracking !== 'br_netfilter') return [];
  const directions: ConnectionDirection[] = namespace === 'overlay' ? ['original', 'reply'] : [];
  const marks = [
    { match: ESTABLISHED, bit: MARK },
    ...directions.map((direction) => ({ match: inDirection(direction), bit: DIRECTION_MARKS[direction] })),
    ...(namespace === 'host' ? RESPONSES.map((match) => ({ match, bit: HOST_MARKS.isResponse })) : []),
  ];
  const allBits = marks.reduce((bits, { bit }) => bits | bit, 0);
  const rules = [
    `meta mark set meta mark & ${~allBits >>> 0}`,
    ...marks.map(({ match, bit }) => `${match} ${setMark(bit)}`),
  ];
  const chains = ['prerouting', 'output'].map((hook) => ({ name: hook, hook: filterHook(hook, 0), rules }));
  if (namespace === 'host') {
    const record = RECORD_SENT.map((statement) => `${hasMark(HOST_MARKS.fromNic)} ${statement}`);
    // Connections are tracked at priority -200, and other programs change marks at -150.
    chains.push({ name: 'record_sent', hook: filterHook('prerouting', -190), rules: record });
  }
  return [{ family: 'inet', name: `${name}_tracking`, chains }];
};
