import type { CatalogueRecord } from './catalogue';
import { isFromFuture } from './snapshot-name';
import { isVerified } from './verification';

/** What was fetched stays for a day. */
export const FETCHED_MS = 24 * 3_600_000;

/** The life of the cluster that goes on now. */
export type Lineage = {
  readonly clusterId: string;
  readonly generation: number;
  /** When the newest restore, undo or recovery put its data in place; 0 or absent: there was none. */
  readonly generationSinceMs?: number;
};

/** So long after a restore all that there was before it stays: whoever restored the wrong snapshot needs another one. */
const SPARED_MS = 7 * 86_400_000;

/** Of this very cluster, from before its newest restore, undo or recovery. */
export const isFromEarlierGeneration = (
  record: Pick<CatalogueRecord, 'manifest'>,
  { clusterId, generation }: Lineage,
): boolean => {
  const { cluster } = record.manifest;
  return cluster !== null && cluster.clusterId === clusterId && cluster.generation !== generation;
};

/** What a host took of itself between its installation and its join: nobody had set that cluster up, so there is nothing in it. */
export const isOfUnusedCluster = (
  { cluster, origin, keys }: CatalogueRecord['manifest'],
  { clusterId }: Pick<Lineage, 'clusterId'>,
): boolean =>
  // The one record is the set-up secret.
  origin === 'scheduled' &&
  cluster !== null &&
  cluster.clusterId !== clusterId &&
  keys !== null &&
  (keys.access ?? 0) <= 1;

/**
 * Names that stay on a replica whatever its retention says: the newest that is verified, what was fetched for somebody a while ago, and for a week what is
 * from before a restore.
 */
export const heldOn = (
  found: readonly { readonly name: string; readonly record: CatalogueRecord | null }[],
  { nowMs, ...lineage }: Lineage & { readonly nowMs: number },
): ReadonlySet<string> => {
  const verified = found.flatMap(({ name, record }) =>
    record?.verification != null && isVerified(record.verification) && !isFromFuture(record.manifest.takenAtMs, nowMs)
      ? [name]
      : [],
  );
  const onPurpose = found.flatMap(({ name, record }) => {
    const untilMs = record?.keptUntilMs ?? 0;
    return untilMs > nowMs && !isFromFuture(untilMs, nowMs + FETCHED_MS) ? [name] : [];
  });
  const isRecent = nowMs - (lineage.generationSinceMs ?? 0) < SPARED_MS;
  const before = isRecent
    ? found.flatMap(({ name, record }) => (record !== null && isFromEarlierGeneration(record, lineage) ? [name] : []))
    : [];
  return new Set([...verified.toSorted().slice(-1), ...onPurpose, ...before]);
};
