/** Opens the room, and what a start does before this cluster may act outside of itself. */

import { networkInterfaces } from 'node:os';
import { canonicalAddress, isLoopbackHost } from '@quorate/core/config/address';
import type { KnownMember } from '@quorate/core/join/known-member';
import { ReplicaStatusSchema } from '@quorate/core/join/wire';
import { readMachine } from '@quorate/host/machine';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import type { WithClusterStores } from '../stores';
import { type Beginning, createOutwardRoom, type OutwardRoom } from './outward-room';

const FOLLOW_AGAIN_MS = 1_000;
const TWIN_ASK_MS = 1_500;
const TWIN_EVERY_MS = 5_000;

/** Closed until `settleOutward` has found out what these data are. */
export const openOutwardRoom = (
  here: Pick<Here, 'clock' | 'clusterId' | 'events' | 'gate' | 'generation' | 'logger' | 'paths' | 'self'> &
    WithClusterStores,
): OutwardRoom =>
  createOutwardRoom({
    store: here.stores.outward,
    gate: here.gate,
    machine: () => readMachine(),
    self: here.self,
    clock: here.clock,
    recordEvent: here.events.record,
    clusterId: here.clusterId,
    generation: here.generation,
    dataDir: here.paths.dataDir,
    logger: here.logger.child({ component: 'clone-detection' }),
  });

type Looking = Pick<Here, 'client' | 'self'> & {
  readonly outward: Pick<OutwardRoom, 'foundTwin'>;
  readonly remembered: readonly KnownMember[];
  readonly report: (line: string) => void;
};

/**
 * Before etcd starts. Where this replica was before, another machine may answer in its name: one of the two is a clone. Two voters of one id would break what
 * a quorum promises, so this one waits until the other is gone; a cluster of one starts, held as a copy.
 */
export const heedTwin = async (
  { client, self, outward, remembered, report }: Looking,
  signal: AbortSignal,
): Promise<void> => {
  const { name, replicaUrl } = self();
  const before = remembered.find((member) => member.name === name)?.replicaUrl ?? null;
  if (before === null || before === replicaUrl || isHere(new URL(before).hostname)) return;
  const isThere = async (): Promise<boolean> => {
    const asked = {
      url: before,
      method: 'GET',
      path: '/v1/replica/status',
      schema: ReplicaStatusSchema,
      signal,
      timeoutMs: TWIN_ASK_MS,
    } as const;
    const answer = await client()
      .call(asked)
      .catch(() => null);
    return answer?.name === name;
  };
  for (let tries = 0; await isThere(); tries += 1) {
    if (remembered.filter(({ role }) => role === 'voter').length <= 1) return outward.foundTwin(before);
    if (tries === 0)
      report(
        `another host at ${before} has the same identity as this replica, so one of the two hosts is a clone. etcd will start on this host after the other host stops. To add this host as a separate replica, run: quorated join --force`,
      );
    await systemClock.sleep(TWIN_EVERY_MS, signal);
  }
};

/** An address that this host has: then it would ask itself. */
const isHere = (hostname: string): boolean => {
  const host = canonicalAddress(hostname) ?? hostname;
  return (
    isLoopbackHost(host) ||
    Object.values(networkInterfaces()).some((entries) => entries?.some(({ address }) => address === host))
  );
};

/** As soon as etcd serves, before anything else is written: until then nothing is done outwards. */
export const settleOutward = async (
  {
    logger,
    outward,
    signal: life,
  }: Pick<Here, 'logger' | 'signal'> & { readonly outward: Pick<OutwardRoom, 'follow' | 'settle'> },
  beginning: Beginning,
  signal: AbortSignal,
): Promise<void> => {
  await outward.settle(beginning, signal);
  runLoop({ name: 'outward', everyMs: FOLLOW_AGAIN_MS, signal: life, logger, run: outward.follow });
};
