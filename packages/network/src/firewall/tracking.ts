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

/** Returns the bridge family rules that accept packets of established connections. */
export const acceptEstablished = (tracking: Tracking): string[] => {
  if (tracking === null) return [];
  return [tracking === 'br_netfilter' ? `meta mark & ${MARK} != 0 accept` : `${ESTABLISHED} accept`];
};

/**
 * Returns the bridge family expression for one direction of established connections, without related ICMP errors. It
 * requires the tracking tables with `marksDirections`.
 */
export const matchEstablished = (tracking: NonNullable<Tracking>, direction: ConnectionDirection): string =>
  tracking === 'br_netfilter' ? `meta mark & ${DIRECTION_MARKS[direction]} != 0` : inDirection(direction);

/**
 * Returns the tables that `acceptEstablished` depends on. With br_netfilter, only the inet family knows the state of a
 * connection, so it passes the state in the packet mark. If br_netfilter is turned off, no additional packet is allowed.
 */
export const renderTrackingTables = (tracking: Tracking, name: string, { marksDirections = false } = {}): Table[] => {
  if (tracking !== 'br_netfilter') return [];
  const directions: ConnectionDirection[] = marksDirections ? ['original', 'reply'] : [];
  const marks = [
    { match: ESTABLISHED, bit: MARK },
    ...directions.map((direction) => ({ match: inDirection(direction), bit: DIRECTION_MARKS[direction] })),
  ];
  const allBits = marks.reduce((bits, { bit }) => bits | bit, 0);
  const rules = [
    `meta mark set meta mark & ${~allBits >>> 0}`,
    ...marks.map(({ match, bit }) => `${match} meta mark set meta mark | ${bit}`),
  ];
  const chains = ['prerouting', 'output'].map((hook) => ({ name: hook, hook: filterHook(hook, 0), rules }));
  return [{ family: 'inet', name: `${name}_tracking`, chains }];
};
