/** What the link probes rely on in `ping`. `ping.sim.ts` runs this on the model, and `ping.int.test.ts` on the real one. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type PingCounts, startPing } from '@quorate/agent/link-probes/ping';

export type PingSubject = {
  readonly searchPath: string;
  /** The address of a host whose link has an MTU of 1,500 bytes. */
  readonly address: string;
  /** Drops packets to that host, until the returned function is called. */
  readonly drop: (packets: 'all' | 'half' | 'large') => Promise<() => unknown>;
};

const INTERVAL_MS = 20;
const PACKETS_PER_STEP = 40;

export const checkPingContract = async ({ searchPath, address, drop }: PingSubject): Promise<void> => {
  const exits: unknown[] = [];
  const onExit = (stderr: string | null) => void exits.push(stderr);
  // The link is already down when `ping` starts.
  const connect = await drop('all');
  const pings = [84, 1_500].map((packetBytes) =>
    startPing(address, { searchPath, intervalMs: INTERVAL_MS, packetBytes, onExit }),
  );
  const countPackets = async (ping: (typeof pings)[number]): Promise<PingCounts> => {
    const sum = { sent: 0, received: 0, lost: 0 };
    while (sum.sent < PACKETS_PER_STEP) {
      assert.deepEqual(exits, []);
      ping.requestTotals();
      await sleep(5 * INTERVAL_MS);
      const counts = ping.read();
      for (const key of ['sent', 'received', 'lost'] as const) sum[key] += counts[key];
    }
    return sum;
  };
  /** Says how many of the small and of the large packets get a reply. One packet can be on its way. */
  const measure = async (): Promise<string[]> => {
    // The first packets were sent before the fault has changed.
    await Promise.all(pings.map(countPackets));
    const describe = ({ received, lost }: PingCounts) => (received === 0 ? 'none' : lost > 1 ? 'some' : 'all');
    return (await Promise.all(pings.map(countPackets))).map(describe);
  };
  try {
    assert.deepEqual(await measure(), ['none', 'none']);
    await connect();
    const expected = { half: ['some', 'some'], large: ['all', 'none'] };
    for (const packets of ['half', 'large'] as const) {
      const repair = await drop(packets);
      assert.deepEqual(await measure(), expected[packets]);
      await repair();
    }
    assert.deepEqual(await measure(), ['all', 'all']);
  } finally {
    for (const ping of pings) ping.stop();
  }
};
