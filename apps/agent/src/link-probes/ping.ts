/**
 * Runs iputils' `ping` as a long-lived process. It prints nothing until SIGQUIT asks for its totals, so a packet does
 * not wake the agent.
 */
import { isIPv6 } from 'node:net';
import { execLines } from '@quorate/kit/exec-lines';

/** The packets of one interval. A late reply counts as `lost` at most once, however often replies are late. */
export type PingCounts = { readonly sent: number; readonly received: number; readonly lost: number };

type PingOptions = {
  readonly searchPath: string;
  readonly intervalMs: number;
  /** The size of the IP packets, which are never fragmented. */
  readonly packetBytes: number;
  /** Called if `ping` cannot start or exits, for example because there is no route to the address. */
  readonly onExit: (stderr: string | null) => void;
};

/**
 * SIGQUIT kills `ping` until it has installed its handler. Its first line is no sign of that, because iputils 20221126
 * writes it to a pipe only after the first reply.
 */
const START_MS = 1_000;

/** Starts to ping an IP address. `read` returns the packets between the latest totals and those of the previous read. */
export const startPing = (address: string, { searchPath, intervalMs, packetBytes, onExit }: PingOptions) => {
  const payloadBytes = packetBytes - (isIPv6(address) ? 48 : 28);
  // Without `-W`, `ping` retries for ten seconds before it counts a packet that the local interface drops.
  const options = ['-nq', '-W', '0.05', '-M', 'do', '-i', `${intervalMs / 1_000}`, '-s', `${payloadBytes}`];
  const startedAtMs = performance.now();
  let totals = { sent: 0, received: 0 };
  let previous: PingCounts = { ...totals, lost: 0 };
  const child = execLines('setpriv', ['--pdeathsig', 'KILL', '--', 'ping', ...options, address], {
    env: { PATH: searchPath, LC_ALL: 'C' },
    onLine: () => undefined,
    onErrorLine: (line) => {
      const match = /(\d+)\/(\d+) packets/.exec(line);
      if (match !== null) totals = { received: Number(match[1]), sent: Number(match[2]) };
    },
    onExit,
  });
  return {
    requestTotals: (): void => {
      if (performance.now() - startedAtMs >= START_MS) child.kill('SIGQUIT');
    },
    read: (): PingCounts => {
      const { sent, received, lost } = previous;
      previous = { ...totals, lost: Math.max(lost, totals.sent - totals.received) };
      return { sent: previous.sent - sent, received: previous.received - received, lost: previous.lost - lost };
    },
    stop: (): void => child.kill(),
  };
};
