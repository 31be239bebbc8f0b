/** Ends TCP's backoff on Ceph's connections when a silent peer returns. See "Network outages" in DESIGN.md. */
import { connect } from 'node:net';
import { CEPH_PORTS } from '@quorate/core/storage/ceph';
import { runLoop } from '@quorate/kit/loop';
import type { HostContext } from '../context';
import { type CephPlatform, readMember } from './local';

const CHECK_EVERY_MS = { idle: 2_000, waiting: 250 };
const PROBE_TIMEOUT_MS = 500;

/** Nothing usually listens on the last of Ceph's ports, and the refusal shows that the path passes TCP. */
const responds = (host: string): Promise<boolean> => {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect({ host, port: CEPH_PORTS.last, timeout: PROBE_TIMEOUT_MS })
    .on('connect', () => resolve(true))
    .on('timeout', () => resolve(false))
    .on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'));
  return promise.finally(() => socket.destroy());
};

/**
 * Starts the loop that closes the waiting connections to a peer that was silent and responds again. Closing them earlier
 * would delay the failover from a dead host, because an OSD forgets the unanswered heartbeats of a closed connection.
 */
export const startReconnects = (
  platform: CephPlatform,
  { logger, signal }: Pick<HostContext, 'logger' | 'signal'>,
): void => {
  const silentPeers = new Set<string>();
  const checkPeer = async (address: string, close: () => Promise<void>): Promise<void> => {
    if (!(await responds(address))) return void silentPeers.add(address);
    if (!silentPeers.delete(address)) return;
    await close();
    logger.info({ address }, "closed Ceph's waiting connections to a host that responds again");
  };
  const check = async (): Promise<void> => {
    const peers = (await readMember(platform))?.peers ?? [];
    const connections = peers.length === 0 ? [] : await platform.listWaitingConnections();
    const byPeer = Map.groupBy(
      connections.filter(({ remote }) => peers.includes(remote.address)),
      ({ remote }) => remote.address,
    );
    for (const address of silentPeers) if (!byPeer.has(address)) silentPeers.delete(address);
    await Promise.all([...byPeer].map(([address, own]) => checkPeer(address, () => platform.closeConnections(own))));
  };
  const everyMs = () => CHECK_EVERY_MS[silentPeers.size === 0 ? 'idle' : 'waiting'];
  runLoop({ name: 'ceph-reconnect', everyMs, logger, signal, run: check });
};
