/** Gives the nodes time to reconnect after an outage of the control plane, before their VMs are moved. See DESIGN.md. */

import type { NodeLinks } from '@quorate/agent/client/links';
import { nodeCalls } from '@quorate/core/nodes/node-wire';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { NodesStore } from '../../resources/definitions/node';

type Deps = Pick<ServiceContext, 'clock' | 'logger' | 'observer' | 'signal'> & {
  readonly links: NodeLinks;
  readonly nodeRecords: Pick<NodesStore, 'cache'>;
};

/** An election takes one to four seconds, and this replica notices its end with a delay. */
const MAX_ELECTION_MS = 7_000;
const RECONNECT_WAIT_MS = 60_000;
const CHECK_EVERY_MS = 1_000;

/**
 * Starts watching for times in which this replica had no etcd leader or did not run. Its start counts as such a time.
 *
 * @returns A function that says whether a node has not responded since then, and still has time to.
 */
export const startReconnectWait = (deps: Deps): ((node: string) => boolean) => {
  const { clock, links, logger, nodeRecords, observer, signal } = deps;
  let leaderSeenAtMs = Number.NEGATIVE_INFINITY;
  let outage = { endedAtMs: 0, responded: new Set<string>() };
  /** Returns true during the wait. A replica that was frozen notices that in the first call after it resumes. */
  const isWaiting = (): boolean => {
    const nowMs = clock.monotonic();
    if (nowMs - leaderSeenAtMs > MAX_ELECTION_MS) outage = { endedAtMs: nowMs, responded: new Set() };
    if ((observer.etcdStatus()?.leaderId ?? 0n) !== 0n) leaderSeenAtMs = nowMs;
    return nowMs - outage.endedAtMs < RECONNECT_WAIT_MS;
  };
  const run = (): void => {
    if (!isWaiting()) return;
    const { responded } = outage;
    for (const node of links.connectedNodes()) {
      if (responded.has(node) || !nodeRecords.cache.get(node)?.value.isAlive) continue;
      links.call({ node, call: nodeCalls.free }, {}, { signal: withTimeout(signal, MAX_ELECTION_MS) }).then(
        () => responded.add(node),
        () => undefined,
      );
    }
  };
  runLoop({ name: 'reconnect-wait', everyMs: CHECK_EVERY_MS, signal, logger, run });
  return (node) => isWaiting() && !outage.responded.has(node);
};
