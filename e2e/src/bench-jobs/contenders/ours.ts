import { setTimeout as sleep } from 'node:timers/promises';
import type { Open, Payload } from '../contender';
import { type EtcdAccess, loadDaemonParts } from '../daemon-parts';

const SHARDS = 32;

/** The engine of one replica, in this process. Ready when its worker has read all that waits, or has begun with it: a deep queue is read whole only at its end. */
export const openOurs: Open = async ({ contender, target, concurrency, work }, handler) => {
  const parts = await loadDaemonParts(contender === 'beside' ? contender : 'ours');
  let hasBegun = false;
  const queue = await parts.connectOurs(
    { ...(target as EtcdAccess & { replica: string }), concurrency, work },
    (payload) => {
      hasBegun = true;
      return handler(payload);
    },
  );
  while (work && !hasBegun && !(await queue.isReady?.()) && (await queue.owned?.()) !== SHARDS) await sleep(50);
  return queue;
};

/** Values about as large as the record of a job. */
const VALUE = new Uint8Array(300).fill(120);

/** etcd alone, through the same client: a "job" is one put, and is done when that is answered. No queue on it can be quicker to begin one. */
export const openRaw: Open = async ({ target }, handler) => {
  const raw = (await loadDaemonParts()).connectRaw(target as EtcdAccess);
  const one = (payload: Payload): Promise<void> => raw.put(VALUE).then(() => handler(payload));
  return { one, many: async (payloads) => void (await Promise.all(payloads.map(one))), close: raw.close };
};
