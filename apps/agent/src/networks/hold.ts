/**
 * Keeps the node's filters while a restore awaits acceptance and the cluster does not know what they were. The stored
 * copies always contain what is enforced, and the restored states are kept only in memory.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { RESTORE_PENDING } from '@quorate/core/networks/enforcement';
import type { EnforcementProblem } from '@quorate/core/networks/network-report';
import {
  getEntryKey,
  PEERS_ID,
  type StateEntry,
  StateEntrySchema,
  type StateUpdate,
  type StateVersion,
} from '@quorate/core/networks/network-state';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { shareNextRun } from '@quorate/kit/mutex';
import type { StateCopies } from '@quorate/network/state/copies';
import { createStateCopy, isOlder, type StateCopy } from '@quorate/network/state/copy';
import { createSnapshot } from '@quorate/network/state/snapshot';
import { z } from 'zod';
import { mergeKeptFilters } from './kept-filters';
import { createUnadoptedNics, type UnadoptedNics } from './unadopted-nics';
import { keepUnmanagedNics, openUnconfirmedVms, type UnmanagedDeps } from './unmanaged-nics';

// @stored node/networks/kept-filters.json
export const KeptSchema = z.object({
  v: z.literal(1),
  /** The ID of the restore. */
  id: z.string(),
  /** The entries from before the restore, by network. Null if the node was not in this cluster then. */
  networks: z.array(z.tuple([z.string(), z.array(StateEntrySchema)])).nullable(),
});
type Kept = z.infer<typeof KeptSchema>;
type HoldDeps = UnmanagedDeps & { readonly clock: Pick<Clock, 'monotonic'> };
/** `problem` is set if the node enforces other filters than the restored ones. */
type Receipt = { readonly isBaseKnown: boolean; readonly problem: EnforcementProblem | null };

/** After a change of the generation, the cluster has this long to adopt the VMs that its data lacks. */
const ADOPTION_MS = 30_000;

/** If the file is lost, the next update keeps the stored copies instead, which are not looser. */
const readKept = async (file: string, logger: Pick<Logger, 'warn'>): Promise<Kept | null> => {
  try {
    const text = await readFileIfExists(file);
    return text === null ? null : KeptSchema.parse(JSON.parse(text));
  } catch (err) {
    logger.warn({ file, err }, 'ignoring the unreadable filters from before a restore');
    return null;
  }
};

/** Loads the kept filters, and returns the function that applies a replica's update to the copies. */
export const openHold = async (copies: StateCopies, dir: string, deps: HoldDeps) => {
  const { clock, logger } = deps;
  const file = join(dir, 'kept-filters.json');
  const listUnconfirmedPorts = await openUnconfirmedVms(dir, deps);
  const restoredCopies = new Map<string, StateCopy>();
  let kept = await readKept(file, logger);
  let newest: StateVersion | null = null;
  let adoption: { readonly untilMs: number; readonly addNics: UnadoptedNics } | null = null;
  let saved = Promise.resolve();
  const save = shareNextRun(() =>
    (kept === null ? removeFile(file) : writeFileAtomic(file, JSON.stringify(kept))).catch((err: unknown) =>
      logger.warn({ file, err }, 'failed to store the filters from before a restore'),
    ),
  );

  /** A replica that lags behind can neither start nor end a hold. */
  const observe = (version: StateVersion): void => {
    if (newest !== null && isOlder(version, newest)) return;
    const stored = copies.all.get(PEERS_ID)?.getVersion();
    const wasInCluster = stored?.clusterId === version.clusterId;
    const isOtherGeneration = wasInCluster && (newest ?? stored)?.generation !== version.generation;
    newest = version;
    if (version.hold === kept?.id && !isOtherGeneration) return;
    const networks = [...copies.all].map(([id, { entries }]): [string, StateEntry[]] => [id, [...entries.values()]]);
    restoredCopies.clear();
    if (isOtherGeneration)
      adoption = { untilMs: clock.monotonic() + ADOPTION_MS, addNics: createUnadoptedNics(networks) };
    if (version.hold === kept?.id) return;
    kept = version.hold === undefined ? null : { v: 1, id: version.hold, networks: wasInCluster ? networks : null };
    saved = save();
  };

  /** Nothing would restrict a state whose hold or generation has ended. The replica sends its newer state instead. */
  const isOutdated = ({ hold, generation }: StateVersion): boolean =>
    (hold !== undefined && hold !== kept?.id) || generation !== newest?.generation;

  return async (update: StateUpdate): Promise<Receipt> => {
    const { network } = update;
    observe(update.version);
    const ports = await listUnconfirmedPorts(update);
    await saved;
    const copy = copies.open(network);
    if (network !== PEERS_ID && isOutdated(update.version)) return { isBaseKnown: false, problem: null };
    if (adoption !== null && clock.monotonic() > adoption.untilMs) adoption = null;
    if (network === PEERS_ID || (!kept?.networks && adoption === null && ports.length === 0)) {
      restoredCopies.delete(network);
      return { isBaseKnown: copy.receive(update), problem: null };
    }
    const restored = restoredCopies.get(network) ?? createStateCopy();
    restoredCopies.set(network, restored);
    const isBaseKnown = restored.receive(update);
    const version = restored.getVersion();
    if (!isBaseKnown || !update.isLast || version === null) return { isBaseKnown, problem: null };
    const entries = [...restored.entries.values()];
    const merged = kept?.networks
      ? mergeKeptFilters(kept.networks.find(([id]) => id === network)?.[1] ?? [], entries)
      : entries;
    const isSame =
      merged.length === entries.length &&
      merged.every((entry) => isDeepStrictEqual(entry, restored.entries.get(getEntryKey(entry))));
    const withUnadopted = [...merged, ...(adoption?.addNics(network, merged) ?? [])];
    const input = { network, nodeIndex: version.nodeIndex, ports, state: merged, entries: withUnadopted };
    const { entries: all, problem } = keepUnmanagedNics(copies, input);
    const put = [...new Map(all.map((entry) => [getEntryKey(entry), entry])).values()];
    const isAsSent = isSame && problem === null && put.length === merged.length;
    // Another digest makes the replicas send the state again with each report, which ends the wait for an adoption.
    const digest = isAsSent ? version.digest : createSnapshot(put).digest;
    copy.receive({
      network,
      sender: '@hold',
      base: null,
      version: { ...version, digest },
      put,
      remove: [],
      isLast: true,
    });
    if (isSame) return { isBaseKnown, problem };
    const message = `keeps other filters from before a restore until an administrator runs "quorate restore accept ${kept?.id}"`;
    return { isBaseKnown, problem: { reason: RESTORE_PENDING, message, affectsAllRules: true } };
  };
};
