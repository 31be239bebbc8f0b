/** Stores the key that shows which node was given a VM, even after a restore. See "Signed records" in DESIGN.md. */
import { runLoop } from '@quorate/kit/loop';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';
import type { VmsContext } from './deps';

type Deps = Pick<VmsContext, 'clusterKey' | 'etcd'>;

const KEY = keysForKind('compute/placement-key').getKey('all');
// @stored etcd/compute/placement-key
export const codec = createCodec(z.object({ v: z.literal(1), secret: z.string().regex(/^[0-9a-f]{64}$/) }));
const RETRY_INTERVAL_MS = 1_000;
const IDLE_INTERVAL_MS = 3_600_000;
const storedKeys = new WeakMap<Deps, Buffer>();

/** The key is derived, so that a backup from before the key was stored arrives at the same key. */
const deriveKey = ({ clusterKey }: Deps): Buffer | undefined => clusterKey()?.deriveKey('vm placement');

/** Returns the placement key. Undefined if it is not stored yet and this replica has no cluster key. */
export const readPlacementKey = async (deps: Deps, signal: AbortSignal): Promise<Buffer | undefined> => {
  const { etcd } = deps;
  if (storedKeys.has(deps)) return storedKeys.get(deps);
  const kv = await confirmedRead(etcd, () => etcd.get(KEY, { signal }));
  const stored = kv && tryDecode(codec, kv);
  if (!stored) return deriveKey(deps);
  const key = Buffer.from(stored.secret, 'hex');
  storedKeys.set(deps, key);
  return key;
};

/** Stores the placement key unless the cluster has one. Returns false if this replica has no cluster key yet. */
export const storePlacementKey = async (deps: Deps, signal: AbortSignal): Promise<boolean> => {
  const secret = (await readPlacementKey(deps, signal))?.toString('hex');
  if (secret === undefined || storedKeys.has(deps)) return secret !== undefined;
  const compares = [{ kind: 'create-revision', key: KEY, equals: 0n } as const];
  const then = [{ kind: 'put', key: KEY, value: codec.encode({ v: 1, secret }) } as const];
  await commit(deps, { compares, then }, { signal });
  return true;
};

/** Stores the key as soon as the cluster serves, so that backups from before the first node contain it too. */
export const startStoringPlacementKey = (deps: Deps & Pick<VmsContext, 'logger' | 'signal' | 'untilServing'>): void => {
  const { logger, signal } = deps;
  let isStored = false;
  const run = async (): Promise<void> => {
    await deps.untilServing(signal);
    isStored ||= await storePlacementKey(deps, signal);
  };
  const everyMs = () => (isStored ? IDLE_INTERVAL_MS : RETRY_INTERVAL_MS);
  runLoop({ name: 'vm-placement-key', everyMs, signal, logger, run });
};
