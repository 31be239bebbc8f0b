import { setTimeout as sleep } from 'node:timers/promises';
import type { Open } from '../contender';
import { type EtcdAccess, loadDaemonParts } from '../daemon-parts';

const SHARDS = 32;

/** The engine of one replica, in this process. Ready when its worker is. */
export const openOurs: Open = async ({ contender, target, concurrency, work }, handler) => {
  const parts = await loadDaemonParts(contender === 'beside' ? contender : 'ours');
  const queue = await parts.connectOurs({ ...(target as EtcdAccess & { replica: string }), concurrency, work }, handler);
  while (work && !(await queue.isReady?.()) && (await queue.owned?.()) !== SHARDS) await sleep(50);
  return queue;
};

/** Values about as large as the record of a job. */
const VALUE = new Uint8Array(300).fill(120);

/** etcd alone: a "job" is one put; many are one transaction of 120. */
export const openRaw: Open = async ({ target }) => {
  const raw = (await loadDaemonParts()).connectRaw(target as EtcdAccess);
  return { one: () => raw.put(1, VALUE), many: (payloads) => raw.put(payloads.length, VALUE), close: raw.close };
};
